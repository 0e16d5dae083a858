package backup_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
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
