package partitions

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// Import is what an Append needs to keep the offsets of another cluster.
type Import struct {
	// From must be the partition's next offset.
	From int64
	// Frames follow each other from there. There are none in a barrier or a start.
	Frames []ImportFrame

	start *pendingStart // nil unless it sets the partition's first offset
}

// NewImport returns the Append for some frames of CutImport.
func NewImport(stream string, from int64, frames []ImportFrame, closed *atomic.Bool) *Append {
	return &Append{Stream: stream, Import: &Import{From: from, Frames: frames}, closed: closed}
}

// Imported reports whether the append is from an importer. It is false for nil.
func (a *Append) Imported() bool { return a != nil && a.Import != nil }

// admitImport is Number for rows that have their offsets.
func (s *Shard) admitImport(a *Append) error {
	name, _, _ := s.opts.Topics.prefix.Get().Parse(a.Stream)
	s.opts.Topics.NoteImport(name)
	if err := s.counters.checkImport(a); err != nil {
		return err
	}
	if a.Offset != a.Import.From {
		return fmt.Errorf("%w: the next offset of stream %q is %d, not %d", topic.ErrImportOffset, a.Stream, a.Offset, a.Import.From)
	}
	if start := a.Import.start; start != nil {
		s.holdForStart(start, a.counter)
	}
	return nil
}

func (cs *counters) checkImport(a *Append) error {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return a.counter.absorbed.CheckImport(a.Stream)
}

// reloadAfterImport refuses an ordinary append at the offset of a lost row. The partition's next load
// finds out how the import has ended. The lock is held.
func (cs *counters) reloadAfterImport(a *Append) error {
	if a.reloaded { // a database failover has undone the import's end
		return &InvalidError{fmt.Errorf("cannot append to stream %q: %w; run strandline topics import --finish first", a.Stream, topic.ErrImporting)}
	}
	return cs.reload(a)
}

// reload makes an append load its partition's end again. The lock is held.
func (cs *counters) reload(a *Append) error {
	a.reloaded = true
	delete(cs.byStream, a.Stream)
	return ErrNotLoaded
}

// AwaitBarrier returns once the offsets before an import without frames are in the bucket. It follows Number.
func (s *Shard) AwaitBarrier(ctx context.Context, a *Append) error {
	if s.absorbedEnd(a.counter) >= a.Offset {
		return nil
	}
	if err := s.log.Publish(ctx, a.Stream); err != nil {
		return err
	}
	if end := s.absorbedEnd(a.counter); end < a.Offset {
		return fmt.Errorf("%w: the disk refused the records of stream %q from offset %d on", topic.ErrImportOffset, a.Stream, end)
	}
	return nil
}

func (s *Shard) absorbedEnd(c *counter) int64 {
	unabsorbed, _ := s.log.Frontier()
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	c.advance(unabsorbed)
	return c.absorbed.Next
}
