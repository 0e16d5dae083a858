package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

const cutLogKey = statetable.Journal + "cuts"

// cutSummary describes a cut that is in the bucket. Its zero value stands for none.
type cutSummary struct {
	Entry    uint64                 `json:"entry"`
	Serial   uint64                 `json:"serial"`
	Lanes    [txn.Lanes]laneSummary `json:"lanes"`
	Slots    segment.ID             `json:"slots"`
	Mirrored []ChainEnd             `json:"mirrored,omitempty"`
}

type laneSummary struct {
	Serial uint64     `json:"serial,omitempty"`
	Aborts uint64     `json:"aborts,omitempty"`
	Jumped txn.Number `json:"jumped,omitempty"`
	Oldest txn.Number `json:"oldest,omitempty"`
	// Steps lead from Oldest over the other open Numbers to the next one, in units of txn.Lanes. Whole Numbers
	// could overflow the record. Release 0.4.0 drops them, which only moves the frontier back to Oldest.
	Steps []txn.Number `json:"steps,omitempty"`
}

func summarizeLane(h *txn.Head) laneSummary {
	sum := laneSummary{Serial: h.Serial, Aborts: h.Aborts, Jumped: h.Jumped, Oldest: h.Oldest()}
	numbers := append(h.Frontier().Open, h.Next)
	for i, n := range numbers[1:] {
		sum.Steps = append(sum.Steps, (n-numbers[i])/txn.Lanes)
	}
	return sum
}

func (s laneSummary) frontier() txn.Frontier {
	f := txn.Frontier{Next: s.Oldest}
	for _, step := range s.Steps {
		f.Open, f.Next = append(f.Open, f.Next), f.Next+step*txn.Lanes
	}
	return f
}

func (s *snapshot) summary(entry uint64) cutSummary {
	sum := cutSummary{Entry: entry, Serial: s.Serial(), Slots: s.slots, Mirrored: s.Mirrored}
	for l := range s.Heads {
		sum.Lanes[l] = summarizeLane(&s.Heads[l])
	}
	return sum
}

// has reports whether the cut has the outcomes of all these heads.
func (s *cutSummary) has(heads ...txn.Head) bool {
	return !slices.ContainsFunc(heads, func(h txn.Head) bool {
		return s.Lanes[h.Lane].Jumped != h.Jumped || s.Lanes[h.Lane].Serial < h.Serial
	})
}

// hasPartitionsOf reports whether an open transaction is unchanged since the cut.
func (s *cutSummary) hasPartitionsOf(r txn.Running) bool {
	return r.Changed != 0 && r.Changed <= s.Lanes[r.Number.Lane()].Serial
}

// published reports whether the cut's mirrored rows have left the mirror.
func (s *cutSummary) published(open map[segment.Chain]segment.Seq) bool {
	return !slices.ContainsFunc(s.Mirrored, func(e ChainEnd) bool {
		next, ok := open[e.Chain]
		return ok && next < e.Next
	})
}

// cutLog is what the catalog remembers about the stored cuts, for all processes.
type cutLog struct {
	Last cutSummary `json:"last"`
	// Before precedes Last, and is the base of the next cut, so that two cuts have each range.
	Before cutSummary `json:"before,omitzero"`
	// Proven has all its rows in the bucket, so no rebuild chooses an older cut.
	Proven cutSummary `json:"proven,omitzero"`
	// Pending is the next candidate for that. Under load, Last never is one.
	Pending cutSummary `json:"pending,omitzero"`

	version int64
	age     time.Duration
}

func readCutLog(ctx context.Context, cat catalog.Catalog) (*cutLog, error) {
	log := &cutLog{}
	page, err := cat.ListState(ctx, cutLogKey, "", 1)
	if err != nil || len(page.Records) == 0 {
		return log, err
	}
	r := page.Records[0]
	if json.Unmarshal(r.Value, log) != nil {
		log = &cutLog{} // start again with a full cut
	}
	log.version, log.age = r.Version, page.Now.Sub(r.Updated).Abs()
	var open map[segment.Chain]segment.Seq
	if len(log.Last.Mirrored) > 0 {
		open, err = readOpenEnds(ctx, cat)
		if err != nil {
			return nil, err
		}
	}
	switch {
	case log.Last.published(open):
		log.Proven, log.Pending = log.Last, cutSummary{}
	case log.Pending.Entry == 0:
		log.Pending = log.Last
	case log.Pending.published(open):
		log.Proven, log.Pending = log.Pending, log.Last
	}
	return log, nil
}

// logCut records a stored cut. It first consults the witness, because a rebuild that has started may
// have listed the journal before the cut.
func (j *Journal) logCut(ctx context.Context, sum *cutSummary) error {
	if err := j.witness.Check(ctx); err != nil {
		return err
	}
	return statetable.RetryPolicy{Attempts: txn.MaxConflicts}.Run(ctx, func() error {
		log, err := readCutLog(ctx, witness.RegisteredOnly(j.cat))
		if err != nil || cmp.Or(cmp.Compare(sum.Serial, log.Last.Serial), cmp.Compare(sum.Entry, log.Last.Entry)) < 0 {
			return err
		}
		log.Before, log.Last = log.Last, *sum
		value, err := json.Marshal(log)
		if err != nil {
			return err
		}
		_, err = j.cat.UpdateState(ctx, catalog.StateChange{Key: cutLogKey, Value: value, Expect: log.version})
		return err
	})
}

// Proven has a frontier for each lane. No rebuild or failover changes the outcome of what has ended in it.
type Proven [txn.Lanes]txn.Frontier

// Has reports whether an outcome is final. That of zero is.
func (p Proven) Has(n txn.Number) bool { return n == 0 || p[n.Lane()].Ended(n) }

// ReadProven makes no bucket request. Maintain and Cuts advance its result.
func ReadProven(ctx context.Context, cat catalog.Catalog) (p Proven, _ error) {
	log, err := readCutLog(ctx, witness.RegisteredOnly(cat))
	if err != nil {
		return p, err
	}
	for l := range p {
		p[l] = log.Proven.Lanes[l].frontier()
	}
	return p, nil
}
