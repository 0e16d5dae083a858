package undelete

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/segment"
)

const (
	// batchesInMemory bounds the rows that wait for their appends, in units of one full append.
	batchesInMemory = 8
	// streamsAtOnce lets many appends share the upload that acknowledges them.
	streamsAtOnce = 64
)

// prefixCopy distributes one read of a snapshot among the copies of its streams.
type prefixCopy struct {
	prefixJob
	from origin
	live map[string]bool // the target's streams with rows

	copies      map[string]*memberCopy // by the name in the snapshot
	waiting     []*memberCopy          // those with a batch
	waitingSize int
	meter       progressMeter
}

// memberCopy is the copy of one of a prefix's streams.
type memberCopy struct {
	*streamCopy
	refusal error
}

func (p *prefixCopy) run(ctx context.Context, x *index, saved []savedStream, result *Result) error {
	if err := p.plan(ctx, x, saved); err != nil {
		return err
	}
	if err := p.copyRows(ctx, saved[0].source); err != nil {
		return err
	}
	// Until now, each mark let an interrupted run find its snapshot.
	if err := p.removeMarks(ctx); err != nil {
		return err
	}
	p.summarize(result)
	if result.Streams.Restored == 0 && len(result.Streams.Refused) == 0 {
		return nothingToRestore(p.from, "the streams have only rows that they still have")
	}
	return nil
}

// plan decides which streams may be copied.
func (p *prefixCopy) plan(ctx context.Context, x *index, saved []savedStream) error {
	purged, err := p.findPurged(ctx, p.target, x, saved)
	if err != nil {
		return err
	}
	p.copies, p.meter = make(map[string]*memberCopy, len(saved)), progressMeter{job: p.job}
	for i := range saved {
		name := saved[i].Name
		c := &memberCopy{streamCopy: p.streamJob(name).newCopy(p.from), refusal: purged[name]}
		c.atEnd = !p.live[c.As]
		if x.prefix.Has(name) || x.prefix.Has(c.As) {
			c.refusal = fmt.Errorf("%w; use --topic with the topic's name", ErrPartition)
		}
		if err := segment.CheckStream(c.As); err != nil {
			c.refusal = fmt.Errorf("%w; choose another prefix with --as", err)
		}
		if c.refusal == nil {
			p.meter.total += saved[i].Details.Rows
		}
		p.copies[name] = c
	}
	return nil
}

func (p *prefixCopy) copyRows(ctx context.Context, source *client.Client) error {
	for row, err := range source.PrefixRows(ctx, p.Name, client.ReadOptions{}) {
		if err != nil {
			return readError(p.from, err)
		}
		c := p.copies[row.Stream]
		if c == nil {
			return fmt.Errorf("snapshot %s has rows of %q, but does not list that stream; restore it with --stream", p.from.snapshot, row.Stream)
		}
		if !c.fits(&row) || p.waitingSize >= batchesInMemory*p.batchBytes {
			if err := p.flush(ctx); err != nil {
				return err
			}
		}
		if c.refusal != nil {
			continue
		}
		if len(c.batch) == 0 {
			p.waiting = append(p.waiting, c)
		}
		c.add(&row)
		p.waitingSize += sizeOf(&row)
	}
	return p.flush(ctx)
}

// flush stores all waiting rows.
func (p *prefixCopy) flush(ctx context.Context) error {
	p.meter.start()
	err := objcopy.Each(ctx, streamsAtOnce, slices.Values(p.waiting), func(ctx context.Context, c *memberCopy) error {
		err := c.flush(ctx)
		if errors.Is(err, ErrTargetInUse) || errors.Is(err, client.ErrCondition) {
			c.refusal = err
			c.dropBatch()
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	p.waiting, p.waitingSize = nil, 0
	p.meter.report(p.total())
	return nil
}

func (c *memberCopy) flush(ctx context.Context) error {
	if err := c.skipStored(ctx); err != nil {
		return err
	}
	if len(c.batch) == 0 {
		return nil
	}
	return c.appendBatch(ctx)
}

func (p *prefixCopy) total() (sum counts) {
	for _, c := range p.copies {
		sum.copiedRows += c.copiedRows
		sum.copiedBytes += c.copiedBytes
		sum.rows += c.rows
	}
	return sum
}

func (p *prefixCopy) removeMarks(ctx context.Context) error {
	var cursors atomic.Int64
	err := objcopy.Each(ctx, streamsAtOnce, maps.Values(p.copies), func(ctx context.Context, c *memberCopy) error {
		copiedEarlier := c.rows > 0 && !c.isOriginal()
		if !c.marked && !copiedEarlier {
			return nil
		}
		others, err := c.removeMarks(ctx, origin{})
		if c.copiedRows > 0 {
			cursors.Add(int64(len(others)))
		}
		return err
	})
	if n := int(cursors.Load()); n > 0 {
		p.warn("the rows have new positions, so they are unread for %s; see strandline cursors ls, and move them with strandline cursors reset", printable.Count(n, "cursor"))
	}
	return err
}

func (p *prefixCopy) summarize(result *Result) {
	streams := &PrefixResult{}
	for _, name := range slices.Sorted(maps.Keys(p.copies)) {
		c := p.copies[name]
		result.CopiedRows += c.copiedRows
		switch {
		case c.refusal != nil:
			streams.Refused = append(streams.Refused, Refusal{name, c.refusal.Error()})
		case c.rows == 0: // they had all expired
		case c.isOriginal():
			streams.Unchanged++
		default:
			streams.Restored++
			result.Rows += c.rows
		}
	}
	result.Streams, result.AlreadyRestored = streams, result.CopiedRows == 0 && len(streams.Refused) == 0
}
