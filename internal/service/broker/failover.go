package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// WithoutFailover runs a delete that depends on what it reads from the catalog, and fails if the
// database session ends meanwhile. Checks before and after the delete cannot replace that: a failover
// can lose a slot or a trim after the first, and another process can commit it again before the second.
func (b *Broker) WithoutFailover(ctx context.Context, deletion func() error) error {
	before, err := b.catalog.Session(ctx)
	if err != nil {
		return err
	}
	result := deletion()
	if result != nil && !errors.Is(result, catalog.ErrNotFound) { // a caller takes that for a completed delete
		return result
	}
	after, err := b.catalog.Session(ctx)
	if err == nil && after != before {
		err = fmt.Errorf("%w: the database restarted or failed over", catalog.ErrUnavailable)
	}
	if err != nil {
		return fmt.Errorf("the result may be incomplete; repeat the request: %w", err)
	}
	return result
}

// WithUploadedRows runs a delete or a read while the catalog has every row that this writer has uploaded to
// the log's shard. Unlike Session.WithAllRows, it neither holds appends nor uploads pending rows.
func (l Log) WithUploadedRows(ctx context.Context, run func() error) error {
	return l.epoch.WithoutFailover(ctx, func() error {
		if err := l.CheckUploads(ctx); err != nil {
			return err
		}
		return run()
	})
}

// CheckUploads fails retriably if the catalog has lost rows that this writer uploaded to the log's shard.
func (l Log) CheckUploads(ctx context.Context) error {
	end, _ := l.epoch.writer.Registered(l.chain.Shard)
	row, err := l.epoch.catalog.Chain(ctx, l.chain)
	if err == nil && row.AbsorbedEnd < end {
		return lostUploads(row.Shard)
	}
	return err
}

func lostUploads(shard segment.Shard) error {
	return fmt.Errorf("%w: it lost recent uploads of shard %d, which the writer registers again; retry in a few seconds", catalog.ErrUnavailable, shard)
}
