package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/access"
	"github.com/strandline/strandline/internal/journal"
	"github.com/strandline/strandline/internal/streamops"
	"github.com/strandline/strandline/segment"
)

// checkTrimmer returns nil if this process can delete a stream's rows.
func (e *epoch) checkTrimmer(ctx context.Context, stream string) error {
	if err := segment.CheckStream(stream); err != nil || e.trimmer != nil {
		return err
	}
	return cmp.Or(e.servedElsewhere(ctx, stream), ErrCannotDelete)
}

func (s *Session) checkDelete(ctx context.Context, stream string) error {
	if err := s.Authorize(access.Admin); err != nil {
		return err
	}
	return s.checkTrimmer(ctx, stream)
}

// flushStream publishes a stream's acknowledged rows, if this process owns it.
func (b *Broker) flushStream(ctx context.Context, stream string) (owned bool, _ error) {
	log := b.streamLog(stream)
	if !log.exists() {
		return false, nil
	}
	return true, log.epoch.writer.Flush(ctx)
}

// Trim permanently deletes a stream's rows before a position.
func (s *Session) Trim(ctx context.Context, stream string, below Position) (st catalog.Stream, err error) {
	if err := s.checkDelete(ctx, stream); err != nil {
		return st, err
	}
	if err := s.checkToken(ctx, stream, below); err != nil {
		return st, err
	}
	if err := checkBareTrim(ctx, s.catalog, stream, below); err != nil {
		return st, err
	}
	st, err = s.trimmer.TrimStream(ctx, stream, below.Pos)
	if !errors.Is(err, catalog.ErrBeyondTip) && !errors.Is(err, catalog.ErrNotFound) {
		return st, err
	}
	// The position may be that of an unpublished row.
	if owned, flushErr := s.flushStream(ctx, stream); flushErr != nil || !owned {
		return st, errors.Join(flushErr, err)
	}
	return s.trimmer.TrimStream(ctx, stream, below.Pos)
}

// TrimBefore permanently deletes a stream's rows up to the first whose timestamp is t or later.
// unchanged reports that there was no such row to delete.
func (s *Session) TrimBefore(ctx context.Context, stream string, t time.Time) (st catalog.Stream, unchanged bool, err error) {
	if err := s.checkDelete(ctx, stream); err != nil {
		return st, false, err
	}
	if s.streams == nil {
		return st, false, ErrCannotDelete
	}
	if err := s.preferOwner(ctx, stream); err != nil {
		return st, false, err
	}
	if _, err := s.flushStream(ctx, stream); err != nil {
		return st, false, err
	}
	return s.streams.TrimBefore(ctx, stream, t)
}

// Delete permanently deletes all rows of a stream. With purge, it also schedules their early
// removal from the bucket.
func (s *Session) Delete(ctx context.Context, stream string, purge bool) (st catalog.Stream, err error) {
	if err := s.checkDelete(ctx, stream); err != nil {
		return st, err
	}
	owned, err := s.flushStream(ctx, stream)
	if err != nil {
		return st, fmt.Errorf("delete %q: flush it first: %w", stream, err)
	}
	if !owned {
		if err := s.servedElsewhere(ctx, stream); err != nil {
			return st, err
		}
	}
	err = journal.Batch(ctx, func(ctx context.Context) (err error) {
		if st, err = s.trimmer.DeleteStream(ctx, stream); err != nil || !purge {
			return err
		}
		if err := s.trimmer.Arm(ctx, catalog.DutyPurge, catalog.StreamID(st.ID), "", 0); err != nil {
			return fmt.Errorf("stream %q is deleted, but its purge was not scheduled; repeat the request: %w", st.Name, err)
		}
		return nil
	})
	return st, err
}

// DeletePrefix deletes all streams whose name starts with prefix. The skipped shards had no
// reachable writer, so rows that were only on its disk are not deleted.
func (s *Session) DeletePrefix(ctx context.Context, prefix string, o streamops.DeleteOptions) (done streamops.Deletion, skipped []segment.Shard, err error) {
	if err := cmp.Or(s.Authorize(access.Admin), streamops.CheckDeletePrefix(prefix)); err != nil {
		return done, nil, err
	}
	if s.trimmer == nil {
		return done, nil, ErrCannotDelete
	}
	// A dry run flushes too, so that it counts the same streams.
	if skipped, err = s.flushAll(ctx, FlushScope{All: true, skipUnserved: true}); err != nil {
		return done, nil, fmt.Errorf("nothing was deleted, because a writer could not upload its pending rows: %w", err)
	}
	done, err = s.streams.DeletePrefix(ctx, prefix, o)
	return done, skipped, err
}
