package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/internal/state/witness"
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
}

func (s *snapshot) summary(entry uint64) cutSummary {
	sum := cutSummary{Entry: entry, Serial: s.Serial(), Slots: s.slots, Mirrored: s.Mirrored}
	for l := range s.Heads {
		h := &s.Heads[l]
		sum.Lanes[l] = laneSummary{h.Serial, h.Aborts, h.Jumped, h.Oldest()}
	}
	return sum
}

// has reports whether the cut has the outcomes of all these heads.
func (s *cutSummary) has(heads ...txn.Head) bool {
	return !slices.ContainsFunc(heads, func(h txn.Head) bool {
		return s.Lanes[h.Lane].Jumped != h.Jumped || s.Lanes[h.Lane].Serial < h.Serial
	})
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
	page, err := statetable.Of(cat).ListState(ctx, cutLogKey, "", 1)
	if err != nil || len(page.Records) == 0 {
		return log, err
	}
	r := page.Records[0]
	if json.Unmarshal(r.Value, log) != nil {
		log = &cutLog{} // start again with a full cut
	}
	log.version, log.age = r.Version, page.Now.Sub(r.Updated).Abs()
	open := map[segment.Chain]segment.Seq{}
	if len(log.Last.Mirrored) > 0 {
		rows, err := cat.Chains(ctx)
		if err != nil {
			return nil, err
		}
		for i := range rows {
			if !rows[i].Closed {
				open[rows[i].Chain] = rows[i].NextSeq
			}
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
	for try := 1; ; try++ {
		log, err := readCutLog(ctx, witness.RegisteredOnly(j.cat))
		if err != nil || cmp.Or(cmp.Compare(sum.Serial, log.Last.Serial), cmp.Compare(sum.Entry, log.Last.Entry)) < 0 {
			return err
		}
		log.Before, log.Last = log.Last, *sum
		value, err := json.Marshal(log)
		if err != nil {
			return err
		}
		_, err = catalog.StateOf(j.cat).UpdateState(ctx, catalog.StateChange{Key: cutLogKey, Value: value, Expect: log.version})
		if !errors.Is(err, catalog.ErrConflict) || try == txn.MaxConflicts {
			return err
		}
	}
}

// Proven has a Number for each lane. No rebuild or failover changes the outcome of a lower one.
type Proven [txn.Lanes]txn.Number

// Has reports whether an outcome is final. That of zero is.
func (p Proven) Has(n txn.Number) bool { return n == 0 || n < p[n.Lane()] }

// ReadProven makes no bucket request. Maintain and Cuts advance its result.
func ReadProven(ctx context.Context, cat catalog.Catalog) (p Proven, _ error) {
	log, err := readCutLog(ctx, witness.RegisteredOnly(cat))
	if err != nil {
		return p, err
	}
	for l := range p {
		p[l] = log.Proven.Lanes[l].Oldest
	}
	return p, nil
}
