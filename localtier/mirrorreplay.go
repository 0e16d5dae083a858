package localtier

import (
	"bytes"
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/internal/mirroring"
)

// inheritedExtents returns the mirrored segments of earlier terms, which are final once this shard has
// acquired its term. It fails if they or the row belong to a later owner. That owner's segment can
// still grow, and a shorter copy in the bucket could never be absorbed.
func (s *shardLog) inheritedExtents(ctx context.Context, row catalog.ChainRow) ([]mirrortable.Extent, error) {
	extents, err := mirroring.Extents(ctx, s.mirrorTable, s.chain)
	if err != nil {
		return nil, err
	}
	newest := row.Term
	for i := range extents {
		newest = max(newest, extents[i].Term)
	}
	return extents, s.checkNotOvertaken(newest)
}

// publishMirrored publishes the previous owner's mirrored rows as that owner would have: in
// their own segments and term. It precedes the fence.
func (s *shardLog) publishMirrored(ctx context.Context, row catalog.ChainRow) (catalog.ChainRow, error) {
	if s.mirrorTable.Known() != mirrortable.Enabled {
		return row, nil
	}
	// If the catalog lost this term, the old owner could mirror more rows after a replayed slot or
	// the fence has taken their place.
	if err := s.rollback.confirm(ctx, s.rollback.withOwnTerm(row)); err != nil {
		return row, err
	}
	keys := mirror.NewKeyring(s.classes)
	for !row.Closed {
		extents, err := s.inheritedExtents(ctx, row)
		if err != nil {
			return row, err
		}
		if mirrortable.End(row.NextSeq, extents) == row.NextSeq {
			return row, nil // every mirrored row is published
		}
		// A crash in here leaves a slot or its pieces. The next owner continues from either.
		next, err := s.publishMirroredSegment(ctx, keys, row, extents)
		var taken *occupiedError
		if errors.As(err, &taken) || errors.Is(err, errVanished) || errors.Is(err, mirror.ErrAbsorbed) {
			next, err = s.absorbAfterLostRace(ctx, row) // the old owner's own upload arrived first
		}
		if err != nil {
			return row, s.takeoverError("publish mirrored rows", err)
		}
		row = next
	}
	return row, nil
}

func (s *shardLog) publishMirroredSegment(ctx context.Context, keys *mirror.Keyring, row catalog.ChainRow, extents []mirrortable.Extent) (catalog.ChainRow, error) {
	// Large segments are restored in memory, so few shards do that at once.
	if extents[0].To > smallSlot {
		select {
		case s.limits.fetch <- struct{}{}:
			defer func() { <-s.limits.fetch }()
		case <-ctx.Done():
			return row, context.Cause(ctx)
		}
	}
	file, err := keys.NextSegment(ctx, s.mirrorTable, &row, extents)
	if err != nil {
		return row, err
	}
	p, err := s.pack(bytes.NewReader(file), int64(len(file)), row.AbsorbedEnd, s.now())
	if err != nil {
		return row, err
	}
	standing, err := s.placeFence(ctx, p)
	if err != nil {
		return row, err
	}
	done, err := absorb.Commit(ctx, s.catalog, s.bucket, standing, s.caller())
	if err != nil {
		return done.Chain, err
	}
	s.log.Info("published the previous owner's mirrored rows", "chain", s.chain.String(), "rows", done.Chain.NextSeq-row.NextSeq)
	return done.Chain, nil
}
