package streamops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// maxListed is how many unchecked ranges, and how many missing positions, a search lists.
const maxListed = 1000

// Match tests a stored row, which may be of a topic's partition.
type Match func(row *segment.Row, partition bool) Verdict

// Verdict says whether a row matches, does not match, or is uncertain. Its slices are valid until the next row.
type Verdict struct {
	Matches bool
	// Doubt is why a row is uncertain. It must quote nothing of the row.
	Doubt string
	// Opaque means that an uncertain row is binary and was not decoded, so it may have any field.
	Opaque bool
	// Values are the numbers of the values that match, and Names of those that are the name of a field in the row.
	Values, Names []int
}

// ValueCount counts the rows that one value matches, and those in which it is the name of a field.
type ValueCount struct{ Rows, Names uint64 }

// Search selects the published rows to erase.
type Search struct {
	// Stream selects one stream. Otherwise the streams with any of Prefixes are selected.
	Stream   string
	Prefixes []string
	// OnlyPartitions omits the streams that are not partitions of a topic.
	OnlyPartitions bool

	// NewMatch is called once per goroutine. It is nil if only positions are given.
	NewMatch func() Match
	// Values is how many values the verdicts number.
	Values int
	// ByKeyOnly means that all records of a key match alike.
	ByKeyOnly bool
	// NeedsPartition refuses a selection without a partition.
	NeedsPartition bool
	// Positions are rows of Stream, and Offsets records of the selected partitions, by stream.
	Positions []segment.Pos
	Offsets   map[string][]int64
}

// Unchecked is rows that may match, but are uncertain or could not be read. Rows is an estimate for a damaged range.
type Unchecked struct {
	Stream      string // empty if the rows can be of any stream of a shard
	First, Last segment.Pos
	Rows        uint64
	Reason      string
}

// Findings count what a search has found.
type Findings struct {
	// Rows matched. Superseded rows are older values of a compacted key whose newest value matched.
	Rows, Superseded uint64
	// Streams have any of those rows.
	Streams int
	// Searched counts the rows that were read.
	Searched uint64
	// Unchecked counts the rows that may match, and Sample has the first of them.
	Unchecked uint64
	Sample    []Unchecked
	// Of those, the Uncertain rows were read, and the Unseen ones are outside the log. The rest are damaged.
	Uncertain, Unseen uint64
	// Opaque counts the uncertain rows that could not be decoded.
	Opaque uint64
	// Values has the counts of each value.
	Values []ValueCount
	// Missing counts the given positions that name no readable row, and MissingSample has the first of them.
	Missing       uint64
	MissingSample []string
	// Unknown counts those of them without a sign that they have ever named one.
	Unknown      uint64
	FirstUnknown string
}

// Unreadable counts the unchecked rows that are damaged or lost.
func (f *Findings) Unreadable() uint64 { return f.Unchecked - f.Uncertain - f.Unseen }

// AddUnseen counts rows that may match, but are outside the log. Other rows do not displace them from the sample.
func (f *Findings) AddUnseen(unseen []Unchecked) {
	for _, u := range unseen {
		f.Unchecked += u.Rows
		f.Unseen += u.Rows
	}
	f.Sample = slices.Concat(unseen, f.Sample)
	f.Sample = f.Sample[:min(len(f.Sample), maxListed)]
}

// AddUnchecked counts rows that may match.
func (f *Findings) AddUnchecked(u Unchecked) {
	f.Unchecked += u.Rows
	if len(f.Sample) < maxListed {
		f.Sample = append(f.Sample, u)
	}
}

func (f *Findings) addMissing(position string, known bool) {
	if !known {
		f.Unknown++
		f.FirstUnknown = cmp.Or(f.FirstUnknown, position)
	}
	f.Missing++
	if len(f.MissingSample) < maxListed {
		f.MissingSample = append(f.MissingSample, position)
	}
}

// addReads adds the counts of another goroutine.
func (f *Findings) addReads(other *Findings) {
	f.Searched += other.Searched
	f.Unchecked += other.Unchecked
	f.Uncertain += other.Uncertain
	f.Opaque += other.Opaque
	f.Sample = append(f.Sample, other.Sample...)
	slices.SortStableFunc(f.Sample, func(a, b Unchecked) int { return cmp.Or(strings.Compare(a.Stream, b.Stream), a.First.Compare(b.First)) })
	f.Sample = f.Sample[:min(len(f.Sample), maxListed)]
}

// Found is the result of a search. It has only positions, never what was searched for.
type Found struct {
	Findings
	// Selected counts the streams that were searched.
	Selected int

	selection *eraseSelection
	entries   []erasure.Entry
	uncertain []erasure.Entry
	damagedTo map[segment.Chain]segment.Seq
	finished  finishedSearch // set by CommitErasure
}

// Find searches the published rows once, including those of open and aborted Kafka transactions. It
// changes nothing. Damaged rows are counted as unchecked; any other failure is an error.
func (m *Manager) Find(ctx context.Context, q Search) (*Found, error) {
	sel, err := m.selectStreams(ctx, q)
	if err != nil {
		return nil, err
	}
	if q.NeedsPartition && len(sel.streams) > 0 && !slices.ContainsFunc(sel.streams, (*searchedStream).isPartition) {
		return nil, fmt.Errorf("%w: only the records of a Kafka topic have keys, and no selected stream is a partition; select a topic", ErrInvalid)
	}
	s, err := m.newRowSearch(sel, m.reader.Erasures())
	if err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context) error{s.findMatches, s.findSuperseded, s.findCleaned} {
		if err := step(ctx); err != nil {
			return nil, fmt.Errorf("nothing was erased, because the search failed: %w", err)
		}
	}
	f := s.found()
	if err := m.reportMissing(ctx, sel, &f.Findings); err != nil {
		return nil, fmt.Errorf("nothing was erased: %w", err)
	}
	return f, nil
}

func (s *rowSearch) found() *Found {
	f := &Found{Selected: len(s.streams), selection: s.eraseSelection, damagedTo: map[segment.Chain]segment.Seq{}}
	for _, l := range s.lanes {
		f.addReads(&l.findings)
		for c, seq := range l.damagedTo {
			f.damagedTo[c] = max(f.damagedTo[c], seq)
		}
	}
	f.Values = s.values
	for _, st := range s.streams {
		matched := st.matched.count()
		all := st.matched.with(&st.superseded)
		f.Rows += matched
		f.Superseded += all.count() - matched
		if len(all.epochs) > 0 {
			f.Streams++
		}
		for _, e := range all.epochs {
			st.lastFound = segment.Later(st.lastFound, segment.Pos{Epoch: e.epoch, Seq: e.seqs.Last()})
			f.entries = append(f.entries, erasure.Entry{Chain: s.chainOf(st.Name, e.epoch), Stream: erasure.TagOf(st.Name), Seqs: e.seqs, Restored: st.restored})
		}
		st.uncertain.close()
		for _, e := range st.uncertain.epochs {
			f.uncertain = append(f.uncertain, erasure.Entry{Chain: s.chainOf(st.Name, e.epoch), Stream: erasure.TagOf(st.Name), Seqs: e.seqs})
		}
	}
	return f
}

// rowSet collects positions of one stream. It is fastest if they ascend.
type rowSet struct {
	epochs []epochSeqs
	open   erasure.SeqsBuilder
	last   segment.Pos // of open; zero if that is empty
}

type epochSeqs struct {
	epoch segment.Epoch
	seqs  erasure.Seqs
}

func (r *rowSet) add(at segment.Pos) {
	if at.Epoch != r.last.Epoch || at.Seq <= r.last.Seq {
		r.close()
	}
	r.open.Add(at.Seq)
	r.last = at
}

func (r *rowSet) close() {
	if r.last != (segment.Pos{}) {
		r.addSeqs(r.last.Epoch, r.open.Seqs())
		r.open, r.last = erasure.SeqsBuilder{}, segment.Pos{}
	}
}

func (r *rowSet) addSeqs(epoch segment.Epoch, seqs erasure.Seqs) {
	if seqs.Count() == 0 {
		return
	}
	i, exists := slices.BinarySearchFunc(r.epochs, epoch, func(e epochSeqs, epoch segment.Epoch) int { return cmp.Compare(e.epoch, epoch) })
	if !exists {
		r.epochs = slices.Insert(r.epochs, i, epochSeqs{epoch: epoch})
	}
	r.epochs[i].seqs = r.epochs[i].seqs.Union(seqs)
}

func (r *rowSet) count() (n uint64) {
	r.close()
	for _, e := range r.epochs {
		n += e.seqs.Count()
	}
	return n
}

func (r *rowSet) has(at segment.Pos) bool {
	r.close()
	return slices.ContainsFunc(r.epochs, func(e epochSeqs) bool { return e.epoch == at.Epoch && e.seqs.Has(at.Seq) })
}

// first requires a set that is not empty.
func (r *rowSet) first() segment.Pos {
	r.close()
	seq, _, _ := r.epochs[0].seqs.Next(0)
	return segment.Pos{Epoch: r.epochs[0].epoch, Seq: seq}
}

// end returns the last position of a set that is not empty.
func (r *rowSet) end() segment.Pos {
	r.close()
	e := r.epochs[len(r.epochs)-1]
	return segment.Pos{Epoch: e.epoch, Seq: e.seqs.Last()}
}

// countBetween excludes both ends. A zero end is open.
func (r *rowSet) countBetween(after, before segment.Pos) (n uint64) {
	r.close()
	for _, e := range r.epochs {
		from, to := segment.Seq(1), e.seqs.Last()
		if e.epoch < after.Epoch || before.Epoch != 0 && e.epoch > before.Epoch {
			continue
		}
		if e.epoch == after.Epoch {
			from = after.Seq + 1
		}
		if e.epoch == before.Epoch {
			to = min(to, before.Seq-1)
		}
		for from <= to {
			first, last, ok := e.seqs.Next(from)
			if !ok || first > to {
				break
			}
			n += uint64(min(last, to)-max(first, from)) + 1
			from = last + 1
		}
	}
	return n
}

func (r *rowSet) with(other *rowSet) *rowSet {
	r.close()
	other.close()
	both := &rowSet{epochs: slices.Clone(r.epochs)}
	for _, e := range other.epochs {
		both.addSeqs(e.epoch, e.seqs)
	}
	return both
}
