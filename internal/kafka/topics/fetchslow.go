package topics

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

// A fetch waits only briefly for one partition. A slower read is detached: it continues into a buffer,
// and a later fetch of that offset collects it. Cancelling it instead would waste its downloads,
// and starve the partition for as long as the bucket is slow.

const (
	// readPatience is Kafka's wait for remote data. After one slow read, the other partitions of
	// the round get hastyPatience.
	readPatience  = 500 * time.Millisecond
	hastyPatience = 20 * time.Millisecond
	// readTime limits a read that no request waits for.
	readTime = 30 * time.Second
	// maxDetached bounds one caller's running reads, and separately the finished ones. It leaves half of the
	// broker's reads to others.
	maxDetached = 64
	// maxBuffered bounds their records together. Each read may keep one record beyond it.
	maxBuffered = 8 << 20
)

// backgroundRead is a partitionRead in its own goroutine.
type backgroundRead struct {
	partitionRead // only that goroutine uses it until done is closed
	done          chan struct{}
	cancel        context.CancelFunc
	err           error

	mu       sync.Mutex
	part     *fetchPart // takes the records; nil once the read is detached
	from     int64      // the offset that collects it
	buffer   []bufferedRecord
	buffered int64
	expiry   *time.Timer
}

type bufferedRecord struct {
	topic.Record
	pos     segment.Pos
	size    int
	cleaned int64 // offsets directly before it
}

// startRead reads on from where a part of a fetch is.
func (f *fetch) startRead(ctx context.Context, p *fetchPart, crowded, endOnly bool) *backgroundRead {
	b := &backgroundRead{done: make(chan struct{}), part: p}
	b.partitionRead = partitionRead{Service: f.Service, account: f.caller.Account(), open: p.open, progress: p.progress, emit: b.deliver, crowded: crowded, endOnly: endOnly, mark: f.forgetMark()}
	ctx, b.cancel = context.WithTimeout(wakeup.Of(ctx).Start(context.WithoutCancel(ctx), p.open.stream), f.broker.Delays().ForBoth(readTime))
	go func() {
		defer b.detached.finish(b)
		defer confinePanic(&b.err)
		defer context.AfterFunc(b.running, b.cancel)()
		b.err = b.run(ctx)
	}()
	return b
}

func (b *backgroundRead) finished() bool { return wakeup.Closed(b.done) }

// deliver reports whether it took the record.
func (b *backgroundRead) deliver(rec topic.Record, pos segment.Pos, size int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.part != nil:
		if b.part.End = b.End; !b.part.admits(&rec) {
			return false
		}
		b.part.add(rec, size)
	case b.expiry == nil, len(b.buffer) > 0 && b.detached.buffered.Load()+int64(size) > maxBuffered:
		return false
	default:
		b.buffer, b.buffered = append(b.buffer, bufferedRecord{cloneRecord(&rec), pos, size, b.at.cleaned}), b.buffered+int64(size+bufferedBytes)
		b.detached.buffered.Add(int64(size + bufferedBytes))
	}
	return true
}

func cloneRecord(r *topic.Record) (clone topic.Record) {
	if r.Packed != nil {
		clone = wholeBatch(new(*r.Packed))
		clone.Packed.Data = slices.Clone(r.Packed.Data)
		return clone
	}
	clone, _ = topic.FromRow(r.Row().Clone())
	clone.Codec = r.Codec
	return clone
}

// bufferedBytes is what a bufferedRecord takes besides its contents.
const bufferedBytes = 160

// collect moves a finished read's records to a fetch, unless they have been deleted or erased meanwhile.
// It reports false if the fetch must read by itself.
func (b *backgroundRead) collect(ctx context.Context, p *fetchPart) (ok bool, _ error) {
	if len(b.buffer) == 0 {
		return b.err != nil && !isOffsetRange(b.err), b.err // an offset may have come into range
	}
	erased, err := b.erasedSince(ctx, b.mark)
	if err != nil {
		return true, err
	}
	if erased {
		return false, nil
	}
	if live, err := b.IsLive(ctx, b.buffer[0].pos); err != nil || !live {
		return err != nil, err
	}
	p.End, p.More = max(p.End, b.End), true
	for _, rec := range b.buffer {
		if rec.Packed != nil {
			rec.size = p.sizeOfBatch(rec.Packed)
		}
		if !p.fits(rec.size) || p.Count > 0 && rec.Offset-rec.cleaned != p.offset || !p.admits(&rec.Record) {
			at := bookmark{offset: rec.Offset - rec.cleaned, cleaned: rec.cleaned, pos: rec.pos}
			p.open.remember(at.offset, at)
			break
		}
		p.add(rec.Record, rec.size)
	}
	return true, nil
}

// detachedReads are those of a process.
type detachedReads struct {
	buffered atomic.Int64

	slots *memlimit.Pool // of those that are running

	mu      sync.Mutex
	reads   []*backgroundRead // the oldest is first
	changed chan struct{}
}

type readOutcome int

const (
	readFinished readOutcome = iota
	readDetached
	readCancelled // because too many are running
)

// detach ends a read's access to its fetch.
func (d *detachedReads) detach(b *backgroundRead) readOutcome {
	d.mu.Lock()
	defer d.mu.Unlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.from, b.part = b.part.offset, nil; b.finished() {
		return readFinished
	}
	if !d.slots.TryAcquire(b.account, 1) {
		b.cancel()
		return readCancelled
	}
	if len(d.reads) >= maxDetached+max(d.count(), maxDetached) {
		d.remove(d.reads[slices.IndexFunc(d.reads, (*backgroundRead).finished)])
	}
	d.reads = append(d.reads, b)
	b.expiry = time.AfterFunc(readTime+openReadIdle, func() { d.take(func(other *backgroundRead) bool { return other == b }) })
	return readDetached
}

func (d *detachedReads) finish(b *backgroundRead) {
	b.cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	if close(b.done); b.expiry == nil {
		return
	}
	d.slots.Release(b.account, 1)
	d.wakeFetches()
}

// announceFinish follows a sharedDownload.
func (d *detachedReads) announceFinish() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wakeFetches()
}

func (d *detachedReads) wakeFetches() {
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

// take removes and returns the first matching read, unless that is running.
func (d *detachedReads) take(match func(*backgroundRead) bool) (_ *backgroundRead, running bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(d.reads, match)
	if i < 0 || !d.reads[i].finished() {
		return nil, i >= 0
	}
	b := d.reads[i]
	d.remove(b)
	return b, false
}

func (d *detachedReads) remove(b *backgroundRead) {
	d.reads = slices.DeleteFunc(d.reads, func(other *backgroundRead) bool { return other == b })
	d.buffered.Add(-b.buffered)
	b.expiry.Stop()
}

// count returns how many are running.
func (d *detachedReads) count() int { return int(d.slots.Used()) }

// nextFinish is closed when a detached read or a download finishes.
func (d *detachedReads) nextFinish() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed == nil {
		d.changed = make(chan struct{})
	}
	return d.changed
}

// stop ends all reads, and waits for them.
func (d *detachedReads) stop() {
	d.mu.Lock()
	reads := slices.Clone(d.reads)
	d.mu.Unlock()
	for _, b := range reads {
		b.cancel()
		<-b.done
	}
}
