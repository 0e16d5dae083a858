package journal

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// countingCatalog counts the state records that it returns.
type countingCatalog struct {
	catalog.Catalog
	records int
}

func (c *countingCatalog) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	c.records++
	return c.Catalog.GetState(ctx, key)
}

func (c *countingCatalog) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	c.records += len(keys)
	return c.Catalog.GetStates(ctx, keys)
}

func (c *countingCatalog) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	c.records += len(page.Records)
	return page, err
}

// cutSite is an upgraded deployment without mirroring. All its transactions are in lane 0.
type cutSite struct {
	*testing.T
	db      *memory.Catalog
	counted *countingCatalog
	classes objstore.Classes
	cuts    *Cuts
}

func onCutSite(t *testing.T, d objstore.Driver, test func(*cutSite)) {
	synctest.Test(t, func(t *testing.T) {
		store, err := objstore.New(d, objstore.Config{})
		ok(t, err)
		s := &cutSite{T: t, db: memory.New(memory.Options{}), classes: objstore.Classes{"standard": {store}}}
		_, err = s.db.Init(t.Context(), segment.UUID{1})
		ok(t, err)
		s.counted = &countingCatalog{Catalog: s.db}
		s.cuts = NewCuts(s.counted, s.classes)
		test(s)
	})
}

func (s *cutSite) change(edit func(*txn.Update)) {
	u, err := txn.ReadUpdate(s.Context(), s.db, 0)
	ok(s.T, err)
	edit(u)
	ok(s.T, u.Write(s.Context()))
	ok(s.T, s.cuts.Await(s.Context(), u.Head))
}

func beginIn(u *txn.Update, id string) *txn.Producer {
	p := &txn.Producer{Identity: txn.Identity{ID: id}, Topics: []txn.Topic{{Name: "t", After: map[int32]segment.Pos{0: {}}}}}
	u.Begin(p)
	u.Put(p)
	return p
}

func commitOffset(u *txn.Update, group string) {
	p, key := beginIn(u, group), topic.CommitKey(group, "t")
	c := topic.Commits{Partitions: map[int32]topic.CommittedOffset{0: {Transaction: uint64(p.Number)}}}
	u.Add(c.Put(key), c.Put(txn.OffsetKey(key)))
	u.Commit(p)
}

func (s *cutSite) lastRecord() *Record {
	records, _, err := s.cuts.journal.list(s.Context())
	ok(s.T, err)
	body, _, err := s.cuts.journal.store.ReadAll(s.Context(), records[len(records)-1].Key, MaxRecordBytes)
	ok(s.T, err)
	r, err := Decode(body)
	ok(s.T, err)
	return r
}

func TestCommitCostsWhatItChanged(t *testing.T) {
	type cost struct{ readByCut, readByReader, offsets, partitions, aborts int }
	for name, neighbour := range map[string]func(*txn.Update, string){
		"idle offsets":      commitOffset,
		"open transactions": func(u *txn.Update, id string) { beginIn(u, id) },
		"aborts":            func(u *txn.Update, id string) { u.Abort(beginIn(u, id)) },
	} {
		var costs []cost
		for _, size := range []int{0, 40, 400} {
			onCutSite(t, memstore.New(memstore.Options{}), func(s *cutSite) {
				s.change(func(u *txn.Update) {
					beginIn(u, "slow")
					commitOffset(u, "idle")
					for i := range size {
						neighbour(u, fmt.Sprint(i))
					}
				})
				reader := txn.NewOutcomes(s.counted)
				var c cost
				for range 2 { // two cuts have each change
					s.counted.records = 0
					s.change(func(u *txn.Update) { u.Abort(beginIn(u, "app")); commitOffset(u, "app") })
					byCut, r := s.counted.records, s.lastRecord()
					_, err := reader.Refresh(s.Context())
					ok(s.T, err)
					c = cost{byCut, s.counted.records - byCut, len(r.Offsets), len(r.Open), len(r.Hidden)}
				}
				costs = append(costs, c)
			})
		}
		if len(slices.Compact(slices.Clone(costs))) != 1 {
			t.Errorf("with 0, 40 and 400 %s: %+v", name, costs)
		}
	}
}

// A commit can fall between any two catalog calls of the cut that makes its record dormant.
func TestChangedOffsetsDoNotBecomeDormant(t *testing.T) {
	for at, hit := 1, true; hit; at++ {
		onCutSite(t, memstore.New(memstore.Options{}), func(s *cutSite) {
			calls := at
			var last txn.Number
			s.cuts = NewCuts(verbs.Around(s.db, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
				if calls++; calls == at {
					ok(s.T, txn.Change(ctx, s.db, 0, func(_ context.Context, u *txn.Update) error {
						last = u.Head.Next
						commitOffset(u, "g")
						return nil
					}))
				}
				return do(ctx)
			}), s.classes)
			s.change(func(u *txn.Update) { commitOffset(u, "g") })
			calls = 0
			s.change(func(u *txn.Update) { beginIn(u, "other") })
			l, err := listOutcomes(s.Context(), s.db, true)
			ok(s.T, err)
			if got := txn.Number(l.offsets[topic.CommitKey("g", "t")].Partitions[0].Transaction); got != last {
				s.Errorf("call %d: the next cut has the offset of transaction %d, want %d", at, got, last)
			}
			hit = calls >= at
		})
	}
}

// limitedKeys accepts one write per second to a key, as R2 does.
type limitedKeys struct {
	objstore.Driver
	written map[string]time.Time
	refused int
}

func (d *limitedKeys) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	if time.Since(d.written[key]) < time.Second {
		d.refused++
		return objstore.Info{}, &objstore.Error{Op: "put", Key: key, Kind: objstore.ErrUnavailable, Throttled: true}
	}
	d.written[key] = time.Now()
	return d.Driver.Put(ctx, key, body, size, opts)
}

func TestCommitsRespectOneWritePerSecondToAKey(t *testing.T) {
	for _, commits := range []int{10, 100} {
		d := &limitedKeys{Driver: memstore.New(memstore.Options{}), written: map[string]time.Time{}}
		onCutSite(t, d, func(s *cutSite) {
			var backup *memory.Snapshot
			for range commits {
				backup = s.db.Snapshot()
				s.change(func(u *txn.Update) { commitOffset(u, "app") })
			}
			if d.refused != 2 { // the one that reveals the limit, and the mark that starts the rotation
				s.Errorf("%d commits had %d refused writes, want 2", commits, d.refused)
			}
			s.db.Restore(backup)
			if err := witness.New(s.db, s.classes).Check(s.Context()); !witness.IsStale(err) {
				s.Errorf("without the last commit: %v", err)
			}
		})
	}
}
