package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/segment"
)

// WithUploadedRows runs a read while the catalog has every row that this writer has uploaded to the
// log's shard, and again if the database's session ends meanwhile. Unlike Session.WithAllRows, it
// neither holds appends nor uploads pending rows.
func (l Log) WithUploadedRows(ctx context.Context, read func()) error {
	return dbsession.Run(ctx, l.epoch.catalog, func(ctx context.Context) error {
		if err := l.CheckUploads(ctx); err != nil {
			return err
		}
		read()
		return nil
	})
}

// deleteScope is the rows of a stream that a delete or a trim has begun to remove. An attempt in a
// later database session must find the same scope, or it could delete rows that were appended since.
type deleteScope struct {
	holder holder
	last   segment.Pos // zero if the stream is paused here, so that it cannot grow
}

func (s *Session) readScope(ctx context.Context, stream string, h holder) (deleteScope, error) {
	if h.state == heldHere {
		return deleteScope{holder: h}, nil
	}
	stored, err := s.catalog.Stream(ctx, stream)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return deleteScope{}, err
	}
	return deleteScope{holder: h, last: stored.Last}, nil
}

func changedDuringRestart(stream string) error {
	return fmt.Errorf("%w: the database restarted or failed over during the delete, and stream %q has changed since; check its rows, and repeat the request if needed",
		catalog.ErrAmbiguous, stream)
}

// attemptedChange collects the attempts of one request, so that it records one event.
type attemptedChange struct {
	event     event
	recording *Recording
	attempted bool
	err       error // nil once any attempt has succeeded
}

func (s *Session) attempting(e event) *attemptedChange {
	return &attemptedChange{event: e, recording: s.Recording()}
}

// committed is called inside the journal.Batch of an attempt that has taken effect.
func (c *attemptedChange) committed(ctx context.Context) {
	c.recording.Committed(ctx, c.event.outcome(nil))
}

// note returns err. A failure does not erase an earlier attempt that took effect or may have.
func (c *attemptedChange) note(err error) error {
	succeeded := c.attempted && c.err == nil
	needsEvent := succeeded || mayHaveApplied(c.err)
	if err == nil || !needsEvent {
		c.attempted, c.err = true, err
	}
	return err
}

func (c *attemptedChange) finish(ctx context.Context) {
	if c.attempted {
		c.recording.Finish(ctx, c.event.outcome(c.err))
	}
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
