package holes

import "github.com/strandline/strandline/segment"

// Tail finds the last Want positions between From and To, of those that are added in ascending order.
// Its memory depends on the number of separate runs, not on their lengths.
type Tail struct {
	Want     int
	From, To segment.Pos // inclusive; a zero To is no bound

	runs  []run
	count segment.Seq
}

type run struct {
	first segment.Pos
	next  segment.Seq
}

// Add adds consecutive positions of one epoch.
func (t *Tail) Add(first segment.Pos, lastSeq segment.Seq) {
	last := segment.Pos{Epoch: first.Epoch, Seq: lastSeq}
	if first.Less(t.From) {
		first = t.From
	}
	if t.To != (segment.Pos{}) && t.To.Less(last) {
		last = t.To
	}
	if last.Less(first) {
		return
	}
	if !t.endsBefore(first) {
		t.runs = append(t.runs, run{first: first})
	}
	t.runs[len(t.runs)-1].next = last.Seq + 1
	t.count += last.Seq + 1 - first.Seq
	t.dropSurplus()
}

// endsBefore reports whether a position directly follows the last run.
func (t *Tail) endsBefore(pos segment.Pos) bool {
	n := len(t.runs)
	return n > 0 && t.runs[n-1].first.Epoch == pos.Epoch && t.runs[n-1].next == pos.Seq
}

func (t *Tail) dropSurplus() {
	for want := segment.Seq(t.Want); t.count > want; {
		oldest := &t.runs[0]
		n := min(t.count-want, oldest.next-oldest.first.Seq)
		oldest.first.Seq += n
		t.count -= n
		if oldest.first.Seq == oldest.next {
			t.runs = t.runs[1:]
		}
	}
}

// Start returns the first of the positions found, and their number.
func (t *Tail) Start() (first segment.Pos, count int) {
	if len(t.runs) == 0 {
		return segment.Pos{}, 0
	}
	return t.runs[0].first, int(t.count)
}
