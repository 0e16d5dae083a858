package journal

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// snapshotTries bounds the listings of offsets in a catalog that returns them in pages.
const snapshotTries = 16

// listing is the records under txn.CutKeys. Its maps are by commit key.
type listing struct {
	heads    *txn.Heads
	offsets  map[string]topic.Commits
	versions map[string]int64    // of the copies that are not dormant
	since    catalog.StateRecord // see sinceKey
	pages    int
}

func (s *snapshot) readOutcomes(ctx context.Context, state catalog.StateStore, incremental bool) (*txn.Heads, error) {
	before, err := lastNumber(ctx, state)
	if err != nil {
		return nil, err
	}
	l, err := listOutcomes(ctx, state, incremental)
	if err != nil {
		return nil, err
	}
	if s.Seen, err = lastNumber(ctx, state); err != nil {
		return nil, err
	}
	if s.Seen != before { // the cut ranks after that entry, which may record a deletion
		if err := l.dropDeleted(ctx, state); err != nil {
			return nil, err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(l.offsets)) {
		if change := l.offsets[key].Put(key); !change.Delete {
			s.Offsets = append(s.Offsets, State{Key: []byte(key), Value: change.Value})
		}
	}
	s.Heads, s.versions = l.heads.Lanes, l.versions
	if incremental {
		s.OffsetsSince, err = decodeSince(l.since)
	}
	return l.heads, err
}

// dropDeleted removes the offsets that their groups no longer have.
func (l *listing) dropDeleted(ctx context.Context, state catalog.StateStore) error {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(l.offsets)), pageSize) {
		found, err := statetable.GetStates(ctx, state, keys)
		if err != nil {
			return err
		}
		for _, key := range keys {
			stored, exists := found[key]
			remaining, readable := topic.DecodeCommits(stored.Value)
			if exists && !readable {
				continue
			}
			maps.DeleteFunc(l.offsets[key].Partitions, func(i int32, _ topic.CommittedOffset) bool {
				_, remains := remaining.Partitions[i]
				return !remains
			})
		}
	}
	return nil
}

// listOutcomes returns the heads and the offsets of one moment. The built-in catalogs need one query.
// In another, the pages belong together unless a copy has become dormant meanwhile, or an offset is from
// a transaction that the heads do not show as ended.
func listOutcomes(ctx context.Context, state catalog.StateStore, skipDormant bool) (*listing, error) {
	after := ""
	if skipDormant {
		after = txn.HeadKeys
	}
	var lastMove int64
	for range snapshotTries {
		l, err := listAfter(ctx, state, after)
		if err != nil {
			return nil, err
		}
		mayHaveMoved := l.pages > 1 && l.since.Version != lastMove
		if !mayHaveMoved && !l.newerThanHeads() {
			return l, nil
		}
		lastMove = l.since.Version
	}
	return nil, fmt.Errorf("%w: transactions keep changing more than %d records of group offsets; delete unused groups", catalog.ErrUnavailable, catalog.MaxPage)
}

func listAfter(ctx context.Context, state catalog.StateStore, after string) (l *listing, err error) {
	l = &listing{offsets: map[string]topic.Commits{}, versions: map[string]int64{}}
	var heads []catalog.StateRecord
	for more := true; more; l.pages++ {
		page, err := state.ListState(ctx, txn.CutKeys, after, catalog.Unpaged)
		if err != nil {
			return nil, err
		}
		for _, r := range page.Records {
			switch after = r.Key; {
			case strings.HasPrefix(r.Key, txn.HeadKeys):
				heads = append(heads, r)
			case r.Key == sinceKey:
				l.since = r
			default:
				if err := l.addOffsets(r); err != nil {
					return nil, err
				}
			}
		}
		more = page.More
	}
	l.heads, err = txn.DecodeHeads(heads, time.Time{})
	return l, err
}

// addOffsets must get the dormant copies first, so that the others override them.
func (l *listing) addOffsets(r catalog.StateRecord) error {
	c, ok := topic.DecodeCommits(r.Value)
	if !ok {
		return fmt.Errorf("%w: state record %q; upgrade this process, or delete the group", txn.ErrUnreadable, r.Key)
	}
	name, dormant := strings.CutPrefix(r.Key, txn.DormantKeys)
	if !dormant {
		name = strings.TrimPrefix(r.Key, txn.OffsetKeys)
		l.versions[topic.CommitKeys+name] = r.Version
	}
	l.offsets[topic.CommitKeys+name] = c
	return nil
}

func (l *listing) newerThanHeads() bool {
	for _, c := range l.offsets {
		for _, o := range c.Partitions {
			if by := txn.Number(o.Transaction); by != 0 && !l.heads.Lanes[by.Lane()].Ended(by) {
				return true
			}
		}
	}
	return false
}
