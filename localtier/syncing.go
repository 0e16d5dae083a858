package localtier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/wal"
)

// With a short window, the log's fsync is a large part of an acknowledgement's time. So an idle
// publisher starts on a segment as soon as it is written. Only the step that makes the slot visible
// waits for the fsync.

// syncingSegment is a sealed segment that may not be durable yet. A nil one is durable.
type syncingSegment struct {
	wal.SealedSegment
	ticket wal.Ticket
}

// offerSyncing is the log's OnSealWritten. It replaces an offer that the publisher did not take.
func (s *shardLog) offerSyncing(seg wal.SealedSegment, ticket wal.Ticket) {
	if seg.Bytes > maxQueuedEncode || s.sealer.Window() > sealing.ShortWindow {
		return
	}
	select {
	case <-s.offered:
	default:
	}
	s.offered <- &syncingSegment{seg, ticket}
}

// isNext reports whether an offered segment is the next one to publish.
func (s *shardLog) isNext(seg *syncingSegment) bool {
	row := s.ChainRow()
	return row.LastUUID == seg.Prev && row.NextSeq == seg.Base
}

// wait returns once the segment is durable and queued.
func (w *syncingSegment) wait(ctx context.Context) error {
	if w == nil {
		return nil
	}
	_, err := w.ticket.Wait(ctx)
	wakeup.Yield(ctx)
	if err != nil {
		return fmt.Errorf("segment %d is not durable: %w", w.ID, err)
	}
	return nil
}

// segmentFile is a sealed segment, open for reading.
type segmentFile interface {
	io.ReaderAt
	io.Closer
}

var segmentCopies = sync.Pool{New: func() any { return new(segmentCopy) }}

// segmentCopy is a segment in memory.
type segmentCopy struct {
	bytes.Reader
	data []byte
}

// Bytes lets segment.PlanBundle read the segment in place.
func (c *segmentCopy) Bytes() []byte { return c.data }

func (c *segmentCopy) Close() error {
	segmentCopies.Put(c)
	return nil
}

// open bypasses the log, which serves only durable bytes. A small segment is read once, as a whole.
func (w *syncingSegment) open(fs wal.FS) (segmentFile, error) {
	f, err := fs.Open(w.Path)
	if err != nil || w.Bytes > smallSlot {
		return f, err
	}
	c := segmentCopies.Get().(*segmentCopy)
	c.data = slices.Grow(c.data[:0], int(w.Bytes))[:w.Bytes]
	c.Reset(c.data)
	_, err = io.ReadFull(io.NewSectionReader(f, 0, w.Bytes), c.data)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return c, nil
}
