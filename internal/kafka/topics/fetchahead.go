package topics

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// A fetch is much smaller than what one must download in parallel to read a bucket quickly. So the
// read of a consumer that is catching up stays open between its fetches, and keeps downloading.

const (
	// maxOpenReads bounds their number; together they stay within coldload.Config.TotalBytes.
	// Further consumers read page by page.
	maxOpenReads = 32
	// catchUpPause is the longest pause between two fetches after which a read is opened, and
	// openReadIdle the pause that closes it. A slow consumer thus wastes no download.
	catchUpPause = 2 * time.Second
	openReadIdle = time.Minute
)

// openRead is a paused read of the bucket. One fetch uses it at a time.
type openRead struct {
	partition *partition
	offset    int64                // of the row at which it pauses
	pos       segment.Pos          // likewise
	cleaned   int64                // as in a bookmark
	into      *partitionRead       // takes the rows during next
	next      func() (error, bool) // returns when into is full, or the read ends
	stop      func()
	cancel    context.CancelFunc
	idle      *time.Timer
	watcher   records.Watcher
	mark      forgetMark
}

// readerPool has the open reads of a process.
type readerPool struct {
	mu     sync.Mutex
	open   int
	parked []*openRead
}

func (p *readerPool) take(match func(*openRead) bool) *openRead {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.parked, match)
	if i < 0 {
		return nil
	}
	o := p.parked[i]
	p.parked = slices.Delete(p.parked, i, i+1)
	o.idle.Stop()
	return o
}

func (p *readerPool) has(at prefetchKey) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.parked, func(o *openRead) bool { return o.partition == at.open && o.offset == at.offset })
}

func (p *readerPool) park(o *openRead) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.parked = append(p.parked, o)
	o.idle = time.AfterFunc(openReadIdle, func() { p.closeParked(func(other *openRead) bool { return other == o }) })
}

func (p *readerPool) closeParked(match func(*openRead) bool) {
	for o := p.take(match); o != nil; o = p.take(match) {
		p.close(o)
	}
}

func (p *readerPool) reserve() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == maxOpenReads {
		return false
	}
	p.open++
	return true
}

func (p *readerPool) close(o *openRead) {
	o.cancel()
	o.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open--
}

// readAhead adds rows from an open read, if the consumer has or should have one.
func (r *partitionRead) readAhead(ctx context.Context) (err error) {
	pool := &r.readers
	o := pool.take(func(o *openRead) bool { return o.partition == r.open && o.offset == r.at.offset })
	if o != nil && !r.mayResume(ctx, o) {
		pool.close(o)
		o = nil
	}
	resumed := o != nil
	if !resumed {
		if o = r.openAhead(ctx); o == nil {
			return nil
		}
	}
	unwatch := context.AfterFunc(ctx, o.cancel)
	more := true
	if resumed {
		more, err = r.IsLive(ctx, o.pos) // the read itself checks only now and then
	}
	if more && err == nil {
		if o.into = r; resumed && max(o.cleaned, r.at.cleaned) > 0 {
			r.at.pos, r.at.cleaned = o.pos, o.cleaned
		}
		err, more = o.next()
		o.into = nil
	}
	if o.offset, o.cleaned = r.at.offset, r.at.cleaned; unwatch() && more && err == nil && r.running.Err() == nil {
		pool.park(o)
	} else {
		pool.close(o)
	}
	return err
}

// mayResume reports whether an open read hides the same rows as a new one would. After an error it
// reports false, and the new read fails.
func (r *partitionRead) mayResume(ctx context.Context, o *openRead) bool {
	erased, err := r.erasedSince(ctx, o.mark)
	return err == nil && !erased && o.mark == r.mark
}

// openAhead opens a read of the rows that have left the writer's disk, or returns nil.
func (r *partitionRead) openAhead(ctx context.Context) *openRead {
	if time.Since(r.at.left) > catchUpPause || r.end.Next-r.at.offset < 2*int64(r.limit/max(r.at.rowBytes, 1)) {
		return nil
	}
	first, _, err := r.open.log.Span(ctx)
	to := segment.Pos{Epoch: r.open.log.Chain().Epoch, Seq: max(first, 1) - 1}
	if r.end.Last.Less(to) {
		to = r.end.Last
	}
	if err != nil || r.at.pos == (segment.Pos{}) || to.Less(r.at.pos) || !r.readers.reserve() {
		return nil
	}
	o := &openRead{partition: r.open, mark: r.mark, watcher: records.Watcher{Whole: true, Gaps: true}}
	ctx, o.cancel = context.WithCancel(context.WithoutCancel(ctx))
	// With a limit, the read starts from the chunk that the previous page left.
	b := coldload.Bounds{To: to, Limit: int(min(r.end.Next-r.at.offset, 1<<31-2)), PublishedOnly: true, Watcher: &o.watcher}
	o.next, o.stop = iter.Pull(o.fill(r.BucketRows(ctx, r.at.pos, b)))
	return o
}

// fill yields once per fetch and not per row, because each yield switches goroutines.
func (o *openRead) fill(rows iter.Seq2[coldload.ShardRow, error]) iter.Seq[error] {
	return func(yield func(error) bool) {
		for row, err := range rows {
			for {
				if err == nil {
					err = o.into.add(&row, &o.watcher.Origin)
				}
				if err == nil && !o.into.More {
					break
				}
				if o.pos = row.Pos(); !yield(err) {
					return
				}
			}
		}
	}
}
