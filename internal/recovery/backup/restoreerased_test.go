package backup_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/probe"
	"github.com/strandline/strandline/segment"
)

func TestKeepIDAppliesErasuresAgain(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		ctx := s.Context()
		s.write("a", "a", "a")
		s.backUp()
		s.Reads = s.Classes
		b := got(broker.New(&s.Node, broker.RoleCommand, broker.Options{}))
		b.Serve(nil, node.Newest(got(s.Catalog.Topologies(ctx))))
		id := got(b.As(broker.Caller{}).Erase(ctx, broker.Erase{Stream: "a", Positions: []string{"1.2"}})).Receipt.ID
		task := got(erasure.Tasks(ctx, s.Catalog, ""))[0]
		task.State, task.Completed = erasure.Complete, time.Now()
		s.wantErr(journal.Batch(ctx, func(ctx context.Context) error {
			_, err := s.Catalog.UpdateState(ctx, got(task.Save())...)
			return err
		}), nil)

		h := &newHome{homeIn(emptyStore("new")).classes, s.Direct}
		got(s.restore(h, backup.RestoreRequest{KeepID: true}))
		var seqs []segment.Seq
		for row, err := range got(coldload.New(h.catalog, h.classes, coldload.Config{})).Rows(ctx, "a", segment.Pos{}, segment.Pos{}) {
			s.wantErr(err, nil)
			seqs = append(seqs, row.Seq)
		}
		if !slices.Equal(seqs, []segment.Seq{1, 3}) {
			s.Errorf("the restored stream has the rows %v", seqs)
		}
		if receipt := got(erasure.Find(ctx, h.catalog, id))[0]; receipt.State != erasure.Pending {
			s.Errorf("the bytes are back, but the receipt is %s", receipt.State)
		}
	})
}

func TestKeepIDPurgesAgain(t *testing.T) {
	for name, settled := range map[string]bool{"slots": false, "compacted": true} {
		t.Run(name, func(t *testing.T) {
			onRestoreSite(t, func(s *restoreSite) { s.purgeAndRestore(settled) })
		})
	}
}

func (s *restoreSite) purgeAndRestore(settled bool) {
	ctx := s.Context()
	s.write("gone", "trimmed", "trimmed", "kept")
	if settled {
		s.drain(&s.Node)
	}
	s.backUp()
	s.Reads = s.Classes
	b := got(broker.New(&s.Node, broker.RoleCommand, broker.Options{}))
	b.Serve(nil, node.Newest(got(s.Catalog.Topologies(ctx))))
	session, before := b.As(broker.Caller{}), segment.Pos{Epoch: 1, Seq: 3}
	got(session.WithReceipt(ctx, broker.Purge{Kind: erasure.KindTopic, Stream: "gone"}, func(context.Context) error {
		s.remove("gone")
		return nil
	}))
	got(session.WithReceipt(ctx, broker.Purge{Kind: erasure.KindTrim, Stream: "trimmed", Before: &before}, func(ctx context.Context) error {
		_, err := s.Catalog.TrimStream(ctx, "trimmed", before)
		return err
	}))
	s.rows["trimmed"] = s.rows["trimmed"][1:]
	wantPending := func(when string, want int) {
		if tasks := got(erasure.Tasks(ctx, s.Catalog, "")); len(tasks) != want {
			s.Fatalf("%s, these receipts are pending: %+v", when, tasks)
		}
	}
	s.auditUntilDeadline()
	wantPending("before the restore", 0)

	h := &newHome{homeIn(emptyStore("new")).classes, s.Direct}
	got(s.restore(h, backup.RestoreRequest{KeepID: true}))
	s.moveTo(h)
	wantPending("after the restore", 2)
	deleted := map[string]segment.Pos{"gone": before, "trimmed": before}
	if len(s.holdersOf(deleted)) == 0 {
		s.Fatal("the snapshot has none of the purged rows")
	}
	s.auditUntilDeadline()
	wantPending("at the new deadline", 0)
	if keys := s.holdersOf(deleted); len(keys) > 0 {
		s.Errorf("these objects have purged rows: %v", keys)
	}
	_, err := s.Catalog.Stream(ctx, "gone")
	s.wantErr(err, catalog.ErrNotFound)
	s.wantRows(h, s.rows)
}

func (s *restoreSite) auditUntilDeadline() {
	a := got(s.NewAuditor(node.AuditorConfig{Duties: auditor.Config{Concurrency: 1}}))
	deadline := got(erasure.Receipts(s.Context(), s.Catalog))[0].Deadline
	for ; !time.Now().After(deadline); time.Sleep(30 * time.Second) {
		got(a.Once(s.Context(), auditor.OnceOptions{}))
	}
}

// holdersOf returns the objects that have rows of some streams before a position.
func (s *restoreSite) holdersOf(before map[string]segment.Pos) (keys []string) {
	store := s.Classes["standard"].First()
	for _, key := range slices.Concat(s.keys(store, "seg/"), s.keys(store, "pack/"), s.keys(store, segment.ObjPrefix)) {
		if len(got(probe.StoredBefore(s.Context(), store, key, before))) > 0 {
			keys = append(keys, key)
		}
	}
	return keys
}
