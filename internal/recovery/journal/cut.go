package journal

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// TransactionCut is the outcome of every transaction at one moment. Its entry also has the CutItems.
type TransactionCut struct {
	Heads [txn.Lanes]txn.Head `json:"heads"`
	// Base counts each lane's ranges that are left to earlier cuts. It is zero in a full cut.
	Base [txn.Lanes]uint64 `json:"base,omitzero"`
	// OffsetsSince is zero if the cut has all offsets. It omits only records that are unchanged since that Serial.
	OffsetsSince uint64 `json:"offsets_since,omitempty"`
	// Seen is an entry number. Every entry above it read the catalog after the cut did.
	Seen uint64 `json:"seen"`
	// Starts precedes the rows of later transactions. They have none in an older epoch.
	Starts []ChainEnd `json:"starts"`
	// Mirrored is where the rows ended that were acknowledged, but not in the bucket.
	Mirrored []ChainEnd `json:"mirrored,omitempty"`
	// Proven is the Serial of an earlier cut whose rows were all in the bucket.
	Proven uint64 `json:"proven,omitempty"`
}

// Serial orders the cuts of one generation.
func (c *TransactionCut) Serial() (sum uint64) {
	for i := range c.Heads {
		sum += c.Heads[i].Serial
	}
	return sum
}

// ChainEnd is the seq after some rows of a chain.
type ChainEnd struct {
	Chain segment.Chain `json:"chain"`
	Term  segment.Term  `json:"term,omitempty"`
	Next  segment.Seq   `json:"next"`
}

// CutItems is the part of a cut that can take several records.
type CutItems struct {
	Hidden []Hidden `json:"hidden,omitempty"`
	// Offsets has the records of the groups that use transactions.
	Offsets []State           `json:"transactional_offsets,omitempty"`
	Open    []OpenTransaction `json:"open,omitempty"`
}

// Hidden is a range with its txn.AbortRecord, which a void range lacks.
type Hidden struct {
	txn.Range
	Abort json.RawMessage `json:"abort,omitempty"`
}

// AbortKey is the state key of h.Abort.
func (h Hidden) AbortKey() string { return txn.AbortRecord{Number: h.Last}.Put().Key }

// OpenTransaction has the partitions of a transaction in one topic, for a rebuild's report.
type OpenTransaction struct {
	Number     txn.Number `json:"number"`
	Topic      string     `json:"topic"`
	Partitions []int32    `json:"partitions"`
}

// snapshot is a cut that has not been written yet.
type snapshot struct {
	TransactionCut
	CutItems
	slots    segment.ID       // registered, over all chains
	versions map[string]int64 // of the records under txn.OffsetKeys, by commit key
}

// readCut leaves out the ranges that base has. An incremental cut also leaves out the dormant offsets,
// and the partitions that base has.
func readCut(ctx context.Context, cat catalog.Catalog, base *cutSummary, incremental bool) (*snapshot, error) {
	s := &snapshot{}
	if err := s.readStarts(ctx, cat); err != nil {
		return nil, err
	}
	heads, err := s.readOutcomes(ctx, cat, incremental)
	if err != nil {
		return nil, err
	}
	if err := s.readMirrored(ctx, cat); err != nil {
		return nil, err
	}
	for l, was := range base.Lanes {
		if s.Base[l] = was.Aborts; was.Aborts != s.Heads[l].Aborts {
			if err := s.readHidden(ctx, cat, &s.Heads[l], was.frontier()); err != nil {
				return nil, err
			}
		}
	}
	running := heads.Running()
	if incremental {
		running = slices.DeleteFunc(running, base.hasPartitionsOf)
	}
	open, err := txn.ReadOpen(ctx, cat, running)
	for _, p := range open {
		for _, t := range p.Topics {
			s.Open = append(s.Open, OpenTransaction{p.Number, t.Name, slices.Sorted(maps.Keys(t.After))})
		}
	}
	return s, err
}

// readStarts must run before the heads are read.
func (s *snapshot) readStarts(ctx context.Context, cat catalog.Catalog) error {
	rows, err := cat.Chains(ctx)
	var from segment.Epoch
	for i := range rows {
		from, s.slots = max(from, rows[i].Chain.Epoch), s.slots+rows[i].AbsorbedEnd
	}
	for i := range rows {
		if !rows[i].Closed {
			from = min(from, rows[i].Chain.Epoch)
		}
	}
	for i := range rows {
		if rows[i].Chain.Epoch >= from {
			s.Starts = append(s.Starts, ChainEnd{Chain: rows[i].Chain, Next: rows[i].NextSeq})
		}
	}
	return err
}

// readMirrored must run after the heads are read.
func (s *snapshot) readMirrored(ctx context.Context, cat catalog.Catalog) error {
	if !slices.ContainsFunc(s.Heads[:], func(h txn.Head) bool { return h.Next != h.Jumped || h.Aborts > 1 }) {
		return nil // no transaction has begun, so the cut depends on no row
	}
	table := cat.Mirror()
	if table.Known() != mirrortable.Enabled {
		return nil
	}
	status, err := table.Status(ctx)
	for _, e := range status.Extents {
		if e.Next > e.Base {
			s.Mirrored = append(s.Mirrored, ChainEnd{e.Chain, e.Term, e.Next})
		}
	}
	return err
}

func (s *snapshot) readHidden(ctx context.Context, state catalog.StateStore, h *txn.Head, since txn.Frontier) error {
	ranges, err := txn.ReadRangesSince(ctx, state, since, h)
	if err != nil {
		return err
	}
	for page := range slices.Chunk(ranges, pageSize) {
		var keys []string
		for _, r := range page {
			if !r.Void {
				keys = append(keys, Hidden{Range: r}.AbortKey())
			}
		}
		found, err := statetable.GetStates(ctx, state, keys)
		if err != nil {
			return err
		}
		for _, r := range page {
			abort := found[Hidden{Range: r}.AbortKey()].Value
			if !json.Valid(abort) { // nothing says where its rows are
				r.Void, abort = true, nil
			}
			s.Hidden = append(s.Hidden, Hidden{r, abort})
		}
	}
	return nil
}

// addCut must be an entry's last addition.
func (e *entry) addCut(s *snapshot) error {
	for _, h := range s.Hidden {
		e.record.Hidden = append(e.record.Hidden, h)
		if err := e.added(len(h.Abort)); err != nil {
			return err
		}
	}
	for _, o := range s.Offsets {
		e.record.Offsets = append(e.record.Offsets, o)
		if err := e.added(len(o.Key) + len(o.Value)); err != nil {
			return err
		}
	}
	for _, o := range s.Open {
		e.record.Open = append(e.record.Open, o)
		if err := e.added(len(o.Topic) + 5*len(o.Partitions)); err != nil {
			return err
		}
	}
	e.record.Cut = &s.TransactionCut
	return nil
}

// addFullCut returns nil if the deployment has no transactions.
func (e *entry) addFullCut(ctx context.Context) (*snapshot, error) {
	heads, err := txn.ReadHeads(ctx, e.cat)
	if err != nil || !heads.Used() {
		return nil, err
	}
	log, err := readCutLog(ctx, e.cat)
	if err != nil {
		return nil, err
	}
	s, err := readCut(ctx, e.cat, &cutSummary{}, false)
	if err != nil {
		return nil, err
	}
	s.Proven = log.Proven.Serial
	return s, e.addCut(s)
}
