package topics

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/topic"
)

// slowRound is when a fetch that has records stops reading further partitions. Clients abandon a
// request after about 10 seconds, and would then ask for the same records forever.
const slowRound = 2 * time.Second

// slowFetch is how long a fetch without records waits for its detached reads, whatever its MaxWait.
const slowFetch = 5 * time.Second

// FetchRequest reads several partitions at their leader.
type FetchRequest struct {
	Partitions []FetchPartition
	// IDs is nil, or has the topic of each partition in place of its name.
	IDs                []UUID
	MinBytes, MaxBytes int
	MaxWait            time.Duration
	// Emit gets each record, with its partition's index in the request. The record's bytes are valid
	// only during the call, which may be in another goroutine.
	Emit func(partition int, r topic.Record)
}

// FetchPartition is where to read one partition, and how much.
type FetchPartition struct {
	Partition
	Offset   int64
	MaxBytes int
}

// Fetched is the result for one partition. Its records have consecutive offsets. The first is the
// requested one, unless that is in a gap.
type Fetched struct {
	Count int // of the emitted records
	// End is the high watermark, and Start the first offset when it was last looked up. Either is
	// -1 if it is unknown.
	Start, End int64
	// AtEnd means that only a gap is between the requested offset and End. Count is 0, and the
	// consumer must continue at End.
	AtEnd bool
	// More means that more records are visible than were emitted.
	More bool
	Err  error
}

// fetch is one call of Fetch.
type fetch struct {
	*Session
	req   *FetchRequest
	parts []fetchPart
	bytes int

	// These describe the last round.
	hasty   bool // it detached a read
	delayed bool // a partition waits for a detached read
}

// fetchPart is one partition of a fetch.
type fetchPart struct {
	progress
	req   *FetchRequest
	index int
	open  *partition
}

func (p *fetchPart) add(rec topic.Record, size int) {
	p.req.Emit(p.index, rec)
	p.advance(rec.Offset, size)
}

// Fetch returns a result for each partition of the request, in its order. Only the response's
// first record may exceed a byte limit. The sizes include an allowance for the wire format.
// A fetch at the end of its partitions makes no request to the catalog or the bucket.
func (s *Session) Fetch(ctx context.Context, req FetchRequest) []Fetched {
	f := &fetch{Session: s.For(s.caller), req: &req, parts: make([]fetchPart, len(req.Partitions))}
	f.openAll(ctx)
	if !f.round(ctx) && (req.MaxWait > 0 || f.starved()) {
		f.await(ctx)
	}
	f.refreshStarts(ctx)
	out := make([]Fetched, len(f.parts))
	for i := range f.parts {
		if out[i] = f.parts[i].Fetched; out[i].End >= 0 {
			out[i].Start = min(f.parts[i].open.knownFirst().offset, out[i].End)
		}
	}
	return out
}

// openAll stops asking the catalog once that has not answered in time.
func (f *fetch) openAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catalogPatience)
	defer cancel()
	for i, asked := range f.req.Partitions {
		p := &f.parts[i]
		p.req, p.index, p.offset, p.Start, p.End = f.req, i, asked.Offset, -1, -1
		if f.req.IDs == nil {
			p.open, p.Err = f.openPartition(ctx, access.View, asked.Partition)
		} else {
			p.open, p.Err = f.openByID(ctx, access.View, f.req.IDs[i], asked.Index)
		}
	}
}

func (f *fetch) starved() bool { return f.delayed && f.bytes == 0 }

// round reads what is new in each partition, and reports whether the response is due.
func (f *fetch) round(ctx context.Context) (due bool) {
	began := time.Now()
	f.hasty, f.delayed = false, false
	for i := range f.parts {
		p := &f.parts[i]
		if p.Err == nil {
			before := p.bytes
			p.limit, p.exempt = min(f.req.Partitions[i].MaxBytes, before+f.req.MaxBytes-f.bytes), f.bytes == 0
			if time.Since(began) >= slowRound && (!p.exempt || f.hasty) {
				p.limit, p.exempt = before, false
			}
			// After some records, an error is left to the next fetch.
			if err := f.read(ctx, p); p.Count == 0 {
				p.Err = err
			} else if err != nil {
				p.More = true
			}
			f.bytes += p.bytes - before
		}
		due = due || p.EndsWait()
	}
	return due || f.bytes >= f.req.MinBytes && !f.starved()
}

// EndsWait reports whether the response is due whatever its size. Lost records do not end the wait,
// which slows the retries of their consumer.
func (f Fetched) EndsWait() bool { return f.More || f.AtEnd || f.Err != nil && !Unreadable(f.Err) }

// read adds the records that a partition yields soon.
func (f *fetch) read(ctx context.Context, p *fetchPart) error {
	var v partitionView
	loaded := p.open.endLoaded()
	if loaded {
		var err error
		if v, err = p.open.view(ctx); err != nil {
			return err
		}
		if p.End = v.end.Next; p.offset == p.End {
			return nil
		}
		if p.More = max(p.open.knownFirst().offset, 0) <= p.offset && p.offset < p.End && !p.fits(1); p.More {
			return nil
		}
	}
	b, running := f.detached.take(func(b *backgroundRead) bool { return b.open == p.open && b.from == p.offset })
	if b != nil {
		if ok, err := b.collect(ctx, p); ok {
			return err
		}
	}
	crowded, refused := f.detached.count() == maxDetached, p.open.refused.Load()
	if running || crowded && (refused != nil && *refused == p.offset || loaded && !v.endsOnDisk(ctx, p.open.log)) {
		f.delayed = true
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if p.More = f.hasty && !p.fits(1); p.More {
		return nil
	}
	return f.readBriefly(ctx, p, crowded)
}

func (f *fetch) readBriefly(ctx context.Context, p *fetchPart, crowded bool) error {
	b, patience := f.startRead(ctx, p, crowded), readPatience
	if f.hasty && !crowded {
		patience = hastyPatience
	} else if len(f.parts) == 1 && f.detached.count() == 0 { // it delays nothing else
		patience = slowRound
	}
	awaitDone(ctx, b.done, patience)
	switch f.detached.detach(b) {
	case readFinished:
		p.progress, f.delayed = b.progress, f.delayed || b.postponed
		return b.err
	case readCancelled:
		p.open.refused.Store(new(p.offset))
	case readDetached:
	}
	f.hasty, f.delayed = true, true
	return nil
}

// await repeats rounds as rows become visible. It also ends when a shard moves or the process stops.
func (f *fetch) await(ctx context.Context) {
	began, wake, subs := time.Now(), make(chan struct{}, 1), make([]*broker.Subscription, 0, len(f.parts))
	defer func() {
		for _, sub := range subs {
			sub.Close()
		}
	}()
	for i := range f.parts {
		if p := &f.parts[i]; p.Err == nil {
			sub, err := p.open.log.SubscribeVisible(ctx, p.open.stream, wake)
			if err != nil {
				f.round(ctx) // it reports the error
				return
			}
			subs = append(subs, sub)
		}
	}
	for {
		finished, wait := f.detached.nextFinish(), min(f.req.MaxWait, broker.MaxWait)
		if f.round(ctx) || slices.ContainsFunc(subs, (*broker.Subscription).Ended) {
			return
		}
		if !f.delayed {
			finished = nil
		} else if f.starved() {
			wait = max(wait, slowFetch)
		}
		if time.Since(began) >= wait {
			return
		}
		select {
		case <-wake:
		case <-finished:
		case <-time.After(wait - time.Since(began)):
			return
		case <-f.broker.Options().Stopping:
			return
		case <-ctx.Done():
			return
		}
		wakeup.Yield(ctx)
	}
}
