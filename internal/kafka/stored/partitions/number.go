package partitions

import (
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// Number writes the partition's next offsets into the frames of an append, unless it must be refused.
// The offsets stay free until Queued. The caller holds the append lock.
func (s *Shard) Number(a *Append, frames [][]segment.Row) (err error) {
	if a.closed != nil && a.closed.Load() {
		return topic.ErrClosed
	}
	if name := a.admitted.topic; name != "" && s.opts.Topics.policies.current(name) != a.admitted {
		return ErrReclassify
	}
	if err := s.checkFence(txn.Number(a.transaction)); err != nil {
		return err
	}
	now := s.opts.Now()
	if a.counter, a.Offset, err = s.counters.peek(a, now); err != nil {
		return err
	}
	if err := s.counters.admitInOrder(a.counter, s.opts.Chain.Epoch, a.order); err != nil {
		return err
	}
	if a.Imported() {
		return s.admitImport(a)
	}
	next := a.Offset
	for _, rows := range frames {
		for i := range rows {
			topic.SetOffset(rows[i].Txn, next)
			if next++; a.appendTime {
				rows[i].Time = now.UnixMilli() * int64(time.Millisecond)
			}
		}
	}
	return nil
}

// Queued uses up the offsets of an append's rows from its first to the last of a frame that the log
// has accepted. The caller has held the append lock since Number.
func (s *Shard) Queued(a *Append, first, last segment.Seq) {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	c := a.counter
	c.marks = append(c.marks, offsetMark{last: last, next: a.Offset + int64(last-first) + 1, first: a.first, imported: a.Imported()})
	c.ordinary = !a.Imported()
	delete(c.refused, a.ProducerName)
	if a.transaction == 0 {
		return
	}
	// This shares the lock with the mark, so no End includes a transaction that is not listed.
	listed := slices.ContainsFunc(c.begins, func(b topic.Begin) bool { return b.Transaction == a.transaction })
	if !listed {
		at := segment.Pos{Epoch: s.opts.Chain.Epoch, Seq: first}
		c.begins = append(c.begins, topic.Begin{Transaction: a.transaction, Offset: a.Offset, Pos: at})
	}
}

// RollBack frees the offsets of the rows from a seq on, which the disk has refused. The caller holds the append lock.
func (s *Shard) RollBack(from segment.Seq) {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	for _, c := range s.counters.byStream {
		c.noteRefused(c.marks[c.before(from):])
		c.marks = c.marks[:c.before(from)]
		c.dropBegins(func(b topic.Begin) bool { return b.Pos.Seq >= from })
	}
}
