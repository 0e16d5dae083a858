package exportsource

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

const (
	// gapBytes lets a GET cross the small chunks that an earlier read has exported.
	gapBytes = 1 << 10
	// progressRows is how many rows are read between two reports of progress.
	progressRows = 1024
)

// chainRead is a run's read of one chain. It implements broker.Resumer.
type chainRead struct {
	*run
	at      *chainCursor
	row     catalog.ChainRow
	shards  uint32      // of the epoch
	end     segment.Seq // the first seq that is left to a later run
	members *table      // the part's streams that were pending in the listing

	lost       map[selection.Span]bool
	unreported []Loss // of lost
	overtaken  bool   // a trim has passed the position of the next row's stream
}

func (c *chainRead) pos(seq segment.Seq) segment.Pos {
	return segment.Pos{Epoch: c.row.Epoch, Seq: seq}
}

// seqOf returns the seq of a position, limited to the part of the chain that is read.
func (c *chainRead) seqOf(p segment.Pos) segment.Seq {
	switch {
	case p.Epoch < c.row.Epoch:
		return 0
	case p.Epoch > c.row.Epoch:
		return c.end
	}
	return min(p.Seq, c.end)
}

// from returns the first seq at which this run may need a row of a stream.
func (c *chainRead) from(stream string) segment.Seq { return c.at.from(stream, c.maxTime) }

// isPending reports whether a stream may have rows left in the chain.
func (c *chainRead) isPending(e *entry) bool { return c.from(e.Name) < c.seqOf(e.Last.Next()) }

func (c *chainRead) start() segment.Seq {
	start := c.end
	for e := range c.members.all {
		if from := c.from(e.Name); from < c.seqOf(e.Last.Next()) {
			start = min(start, from)
		}
	}
	return start
}

func (c *chainRead) progress(next segment.Seq) {
	if c.handler.Progress != nil {
		c.handler.Progress(c.done-uint64(c.end-next), c.total)
	}
}

func (c *chainRead) read(ctx context.Context) error {
	for from := c.start(); from < c.end; from = c.start() {
		scanErr := c.scan(ctx, from)
		if scanErr != nil && !errors.Is(scanErr, coldload.ErrTrimmed) {
			return scanErr
		}
		if err := c.recheck(ctx, c.members.all); err != nil {
			return err
		}
		if scanErr == nil {
			break
		}
		if c.row.WatermarkSeq < from { // retention does not explain the error
			return scanErr
		}
	}
	c.finish()
	return nil
}

func (c *chainRead) scan(ctx context.Context, from segment.Seq) error {
	var out Row
	rows := 0
	for row, err := range c.session.ResumePrefix(ctx, c, c.row.Chain, from, c.end-1) {
		if err != nil {
			return err
		}
		if c.overtaken || len(c.unreported) > 0 {
			e, _ := c.members.get(row.Stream)
			if err := c.recheck(ctx, slices.Values([]entry{e})); err != nil {
				return err
			}
		}
		rows++
		if rows%progressRows == 0 {
			c.progress(min(max(c.ahead.Progress.Next, from+segment.Seq(rows)), c.end))
		}
		if !c.take(&row.ShardRow) {
			continue
		}
		c.decode(&row.ShardRow, &out)
		if err := c.handler.Deliver(&out); err != nil {
			return err
		}
	}
	return nil
}

// take moves the cursor past a row, and reports whether to export it.
func (c *chainRead) take(row *coldload.ShardRow) bool {
	p := c.at.position(row.Stream)
	wanted := c.wantsAt(p, selection.Span{Stream: row.Stream, First: row.Seq, Last: row.Seq, MinTime: row.Time, MaxTime: row.Time})
	p.advance(row.Seq+1, c.maxTime)
	return wanted
}

func (c *chainRead) decode(row *coldload.ShardRow, out *Row) {
	*out = Row{Stream: row.Stream, Pos: c.pos(row.Seq), Time: row.Time, Payload: row.Payload, Shard: c.row.Shard}
	if _, partition, ok := c.topics.Parse(row.Stream); ok {
		record, _ := topic.FromRow(row.Row)
		out.InTopic, out.Partition, out.Offset = true, partition, record.Offset
		out.Key, out.Payload, out.Headers = record.Key, record.Value, record.Headers
		c.noteTransaction(txn.Number(record.Transaction))
		c.needTombstones()
	} else if out.Payload == nil {
		out.Payload = []byte{}
	}
}

// finish moves the chain's position to its end, except for the streams at an open transaction.
func (c *chainRead) finish() {
	for name := range c.undecided {
		if c.Has(name) {
			c.at.position(name)
		}
	}
	c.at.finish(c.end, c.maxTime, c.undecided)
}

// Has implements selection.Streams.
func (c *chainRead) Has(stream string) bool {
	_, ok := c.members.get(stream)
	return ok
}

// Each implements selection.Streams.
func (c *chainRead) Each(_ context.Context, f func(*catalog.Stream)) error {
	var e entry // one allocation serves all streams
	for e = range c.members.all {
		if c.isPending(&e) {
			f(&e.Stream)
		}
	}
	return nil
}

// Advance implements selection.Streams.
func (c *chainRead) Advance(stream string, _ segment.Pos, live segment.Seq) error {
	c.overtaken = live != 0 && c.from(stream) < live
	return nil
}

// Wants implements selection.Spans.
func (c *chainRead) Wants(s selection.Span) bool {
	return !c.undecided[s.Stream] && s.Last >= c.from(s.Stream) && c.wantsAt(c.at.position(s.Stream), s)
}

// WantsAll implements selection.Spans.
func (c *chainRead) WantsAll(s selection.Span) bool {
	return s.First >= c.at.position(s.Stream).Next && upcoming{c}.WantsAll(s)
}

// wantsAt reports whether a span may have rows to export now. It postpones one that only has rows for a later Until.
func (c *chainRead) wantsAt(p *position, s selection.Span) bool {
	exported := s.Last < p.from(s.MaxTime)
	if exported || s.MaxTime < c.minTime {
		return false
	}
	if s.MinTime > c.maxTime || s.Last < p.from(c.maxTime) {
		p.postpone(s.First)
		return false
	}
	return true
}

// Lost implements selection.Spans.
func (c *chainRead) Lost(s selection.Span) {
	if c.lost[s] || !c.Wants(s) {
		return
	}
	if c.lost == nil {
		c.lost = map[selection.Span]bool{}
	}
	c.lost[s] = true
	c.unreported = append(c.unreported, c.loss(s.Stream, max(s.First, c.from(s.Stream)), s.Last, causeLost, Certain))
}

// GapBytes implements selection.Spans. A part must not download the chunks of the others.
func (c *chainRead) GapBytes() int64 {
	if c.query.Parts > 1 {
		return 0
	}
	return gapBytes
}

// Undecided implements broker.Resumer. The stream stays at its last exported row if a loss has yet to be reported.
func (c *chainRead) Undecided(stream string, row segment.Seq) {
	c.undecided[stream] = true
	if !c.overtaken && len(c.unreported) == 0 {
		c.at.position(stream).advance(row, c.maxTime)
	}
}
