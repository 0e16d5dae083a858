package journal

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/segment"
)

// snapshotTries bounds the listings of offsets in a catalog that returns them in pages.
const snapshotTries = 16

// TransactionCut is the outcome of every transaction at one moment. Its entry also has the CutItems.
type TransactionCut struct {
	Heads [txn.Lanes]txn.Head `json:"heads"`
	// Base counts each lane's ranges that are left to earlier cuts. It is zero in a full cut.
	Base [txn.Lanes]uint64 `json:"base,omitzero"`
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
	slots segment.ID // registered, over all chains
}

// readCut leaves out the ranges that base has.
func readCut(ctx context.Context, cat catalog.Catalog, base *cutSummary) (*snapshot, error) {
	s, state := &snapshot{}, catalog.StateOf(cat)
	if err := s.readStarts(ctx, cat); err != nil {
		return nil, err
	}
	heads, err := s.readOutcomes(ctx, state)
	if err != nil {
		return nil, err
	}
	if err := s.readMirrored(ctx, cat); err != nil {
		return nil, err
	}
	for l, was := range base.Lanes {
		if s.Base[l] = was.Aborts; was.Aborts != s.Heads[l].Aborts {
			if err := s.readHidden(ctx, state, &s.Heads[l], was.Oldest); err != nil {
				return nil, err
			}
		}
	}
	open, err := txn.ReadOpen(ctx, state, heads.Running())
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
	table, err := mirrortable.Of(ctx, cat)
	if err != nil || table.Known() != mirrortable.Enabled {
		return err
	}
	status, err := table.Status(ctx)
	for _, e := range status.Extents {
		if e.Next > e.Base {
			s.Mirrored = append(s.Mirrored, ChainEnd{e.Chain, e.Term, e.Next})
		}
	}
	return err
}

func (s *snapshot) readOutcomes(ctx context.Context, state catalog.StateStore) (*txn.Heads, error) {
	before, err := lastNumber(ctx, state)
	if err != nil {
		return nil, err
	}
	heads, offsets, err := listOutcomes(ctx, state)
	if err != nil {
		return nil, err
	}
	if s.Seen, err = lastNumber(ctx, state); err != nil {
		return nil, err
	}
	remaining := offsets
	if s.Seen != before && len(offsets) > 0 { // the cut ranks after that entry, which may record a deletion
		if _, remaining, err = listOutcomes(ctx, state); err != nil {
			return nil, err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(offsets)) {
		maps.DeleteFunc(offsets[key].Partitions, func(i int32, _ topic.CommittedOffset) bool {
			_, exists := remaining[key].Partitions[i]
			return !exists
		})
		if change := offsets[key].Put(key); !change.Delete {
			s.Offsets = append(s.Offsets, State{Key: []byte(key), Value: change.Value})
		}
	}
	s.Heads = heads.Lanes
	return heads, nil
}

// listOutcomes returns the heads and the offsets of one moment. The built-in catalogs need one query.
// In another, the heads sort first, and a later page belongs to them unless it has an offset of a
// transaction that they do not show as ended.
func listOutcomes(ctx context.Context, state catalog.StateStore) (*txn.Heads, map[string]topic.Commits, error) {
	for range snapshotTries {
		records, err := statetable.ListAtOnce(ctx, state, txn.CutKeys)
		if err != nil {
			return nil, nil, err
		}
		n := 0
		for n < len(records) && strings.HasPrefix(records[n].Key, txn.HeadKeys) {
			n++
		}
		heads, err := txn.DecodeHeads(records[:n], time.Time{})
		if err != nil {
			return nil, nil, err
		}
		offsets, consistent := map[string]topic.Commits{}, true
		for _, r := range records[n:] {
			c, ok := topic.DecodeCommits(r.Value)
			if !ok {
				return nil, nil, fmt.Errorf("%w: state record %q; upgrade this process, or delete the group", txn.ErrUnreadable, r.Key)
			}
			offsets[topic.CommitKeys+strings.TrimPrefix(r.Key, txn.OffsetKeys)] = c
			for _, o := range c.Partitions {
				by := txn.Number(o.Transaction)
				newerThanHeads := by != 0 && !heads.Lanes[by.Lane()].Ended(by)
				if newerThanHeads {
					consistent = false
				}
			}
		}
		if consistent {
			return heads, offsets, nil
		}
	}
	return nil, nil, fmt.Errorf("%w: transactions keep changing more than %d records of group offsets; delete unused groups", catalog.ErrUnavailable, catalog.MaxPage)
}

func (s *snapshot) readHidden(ctx context.Context, state catalog.StateStore, h *txn.Head, from txn.Number) error {
	ranges, err := txn.ReadRanges(ctx, state, h.Lane, from)
	if err != nil {
		return err
	}
	for page := range slices.Chunk(slices.DeleteFunc(ranges, func(r txn.Range) bool { return !h.Ended(r.Last) }), pageSize) {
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
	heads, err := txn.ReadHeads(ctx, catalog.StateOf(e.cat))
	if err != nil || !heads.Used() {
		return nil, err
	}
	log, err := readCutLog(ctx, e.cat)
	if err != nil {
		return nil, err
	}
	s, err := readCut(ctx, e.cat, &cutSummary{})
	if err != nil {
		return nil, err
	}
	s.Proven = log.Proven.Serial
	return s, e.addCut(s)
}
