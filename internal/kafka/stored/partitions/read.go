package partitions

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// readRows returns n consecutive rows of a stream from the disk or the bucket, or fewer if some
// are deleted, cleaned or lost.
func (s *Shard) readRows(ctx context.Context, stream string, from segment.Pos, n int) ([]segment.Row, error) {
	last := from.Seq + segment.Seq(n) - 1
	if from.Epoch == s.opts.Chain.Epoch {
		rows, err := s.log.ReadLocal(ctx, stream, from.Seq, last)
		if !errors.Is(err, ErrNotLocal) {
			return rows, err
		}
	}
	plan, err := s.planRows(ctx, stream, from, n)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var rows []segment.Row
	for i := range plan.Refs {
		ref := &plan.Refs[i]
		if ref.Kind == catalog.RefLost {
			break
		}
		err := slotread.EachRow(ctx, s.opts.Classes, ref, max(from.Seq, ref.First), min(last, ref.Last), func(row segment.Row) bool {
			rows = append(rows, row.Clone())
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// planRows locates n consecutive rows in the bucket.
func (s *Shard) planRows(ctx context.Context, stream string, from segment.Pos, n int) (catalog.Plan, error) {
	ctx, cancel := topic.UntilOutage(ctx, s.log.InOutage)
	defer cancel()
	pinned, err := s.log.PinAbsorbed(ctx)
	if err != nil {
		return catalog.Plan{}, err
	}
	to := segment.Pos{Epoch: from.Epoch, Seq: from.Seq + segment.Seq(n) - 1}
	return s.opts.Catalog.Plan(pinned, catalog.PlanRequest{Stream: stream, From: from, To: to, Limit: catalog.MaxPage})
}
