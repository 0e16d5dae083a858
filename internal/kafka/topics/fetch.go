package topics

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// slowRound is when a fetch that has records stops reading further partitions. Clients abandon a
// request after about 10 seconds, and would then ask for the same records forever.
const slowRound = 2 * time.Second

// slowFetch is how long a fetch without records waits for its detached reads, whatever its MaxWait.
const slowFetch = 5 * time.Second

// withheldPoll is how often a waiting fetch checks whether mirrored rows of an import have reached the bucket.
const withheldPoll = 100 * time.Millisecond

// FetchRequest reads several partitions at their leader.
type FetchRequest struct {
	Partitions []FetchPartition
	// IDs is nil, or has the topic of each partition in place of its name.
	IDs []UUID
	// Session replaces Partitions and IDs, unless it is nil. Pass the results to its Respond method.
	Session            *FetchSession
	MinBytes, MaxBytes int
	MaxWait            time.Duration
	// Committed leaves out aborted records, and stops at the last stable offset.
	Committed bool
	// Lacks is 0, or the first codec that the client cannot read. Batches with it or a later one
	// count with their decompressed size.
	Lacks records.Codec
	// Emit gets each record or packed batch, with the index of its partition's result. The record and its bytes are valid
	// only during the call, which may be in another goroutine.
	Emit func(partition int, r *topic.Record)
	// Borrower is nil, or gets large prepared batches in place of Emit.
	Borrower *Borrower

	record topic.Record // what Emit gets
}

// FetchPartition is where to read one partition, and how much.
type FetchPartition struct {
	Partition
	Offset   int64
	MaxBytes int
}

// Fetched is the result for one partition. Its records have consecutive offsets, apart from cleaned
// and aborted ones. The first is the requested one, unless that is such a record or in a gap.
type Fetched struct {
	Count int // of the emitted records
	// End is the high watermark, and Start the first offset when it was last looked up. Either is
	// -1 if it is unknown.
	Start, End int64
	// Stable is the last stable offset, or -1. Unless the fetch is committed, it does not wait to find
	// the transactions that an earlier leader appended to.
	Stable int64
	// Resume is 0, or the offset at which the consumer must continue after the records, if there are any.
	// Nothing in between is committed.
	Resume int64
	// AtEnd means that only a gap is between the requested offset and End. Count is 0, and the
	// consumer must continue at End.
	AtEnd bool
	// More means that more records are visible than were emitted.
	More bool
	// Err also invalidates any records that were emitted.
	Err error
}

// fetch is one call of Fetch.
type fetch struct {
	*Session
	req   *FetchRequest
	set   *FetchSession
	parts []*fetchPart // one for each of set.active
	bytes int

	// These describe the last round.
	began     time.Time          // a lease that was valid then, or began later, lasts for the round
	hasty     bool               // it detached a read
	delayed   bool               // a partition waits for a detached read
	unchecked bool               // a query for deleted rows failed or was slow
	replays   []*replay          // one for each log in which a part needs the bucket
	checked   map[*prefetch]bool // their leases began during the round

	outcomesAge time.Duration // what the round has asked of recentOutcomes, or 0
	outcomesErr error
}

// fetchPart is one partition of a fetch.
type fetchPart struct {
	progress
	isolation
	req   *FetchRequest
	index int
	*fetchEntry
	onDisk  segment.Pos // the last visible row, if the part ends with uncompressed records from the disk
	revoked bool        // the caller lost its right during the fetch
}

func (p *fetchPart) add(rec topic.Record, size int) {
	p.req.record = rec
	p.take(&p.req.record, size)
}

// Fetch returns a result for each partition of the request, in its order. Only the response's
// first record or packed batch may exceed a byte limit. The sizes include an allowance for the wire format.
// A fetch at the end of its partitions makes no request to the catalog or the bucket, unless a
// transaction is open in them.
func (s *Session) Fetch(ctx context.Context, req FetchRequest) []Fetched {
	f := &fetch{Session: s.For(s.caller), req: &req, set: req.Session}
	if f.set == nil {
		f.set = sessionOf(&req)
		defer f.set.Close()
	} else {
		f.set.begin(ctx, s.changes.Load())
	}
	if f.set.rulesChanged == nil { // before the first check
		f.set.rulesChanged = s.caller.RulesChanged()
	}
	if f.openAll(ctx); req.Session != nil {
		f.subscribe(ctx) // a partition without a subscription stays active
	}
	if !f.round(ctx) && (req.MaxWait > 0 || f.starved()) {
		f.await(ctx)
	}
	f.prepareNext()
	f.refreshStarts(ctx)
	f.applyChangedACLs()
	out := make([]Fetched, len(f.parts))
	for i, p := range f.parts {
		out[i], p.staysActive = p.result(), p.endMoves
	}
	return out
}

// addActive adds and returns the parts of the session's newly active partitions.
func (f *fetch) addActive() []*fetchPart {
	first := len(f.parts)
	added := make([]fetchPart, len(f.set.active)-first)
	for i, e := range f.set.active[first:] {
		p := &added[i]
		e.idle = false
		p.fetchEntry, p.req, p.index, p.offset, p.Start, p.End = e, f.req, first+i, e.from, -1, -1
		p.lacks, p.stable, f.parts = f.req.Lacks, -1, append(f.parts, p)
	}
	return f.parts[first:]
}

// subscribe reports whether all open partitions are watched.
func (f *fetch) subscribe(ctx context.Context) bool {
	return !slices.ContainsFunc(f.parts, func(p *fetchPart) bool { return p.Err == nil && f.set.subscribe(ctx, p.fetchEntry) != nil })
}

func (f *fetch) starved() bool { return f.delayed && f.bytes == 0 }

// round reads what is new in each partition, and reports whether the response is due.
func (f *fetch) round(ctx context.Context) (due bool) {
	f.began = time.Now()
	full := false
	f.hasty, f.delayed, f.unchecked, f.outcomesAge = false, false, false, 0
	f.replays, f.checked = nil, nil
	for _, p := range f.parts {
		if p.idle && !p.open.closed.Load() {
			continue
		}
		if p.Err == nil {
			before := p.bytes
			p.limit, p.exempt = min(p.maxBytes, before+f.req.MaxBytes-f.bytes), f.bytes == 0
			if full || f.isOverdue() {
				p.limit, p.exempt = before, false
			}
			// After some records, an error is left to the next fetch.
			if err := f.readIsolated(ctx, p); p.Count == 0 {
				p.Err = err
			} else if err != nil {
				p.More = true
			}
			f.bytes += p.bytes - before
			// Each further partition would read a frame for the little space that is left.
			full = full || p.More && p.limit < p.maxBytes && f.bytes >= max(minFrameStop, f.req.MaxBytes/2)
		}
		p.idle = p.awaitsSignal()
		due = due || p.EndsWait() || p.resume > 0
	}
	for _, r := range f.replays {
		f.startDownloads(ctx, r)
	}
	return due || f.bytes >= f.req.MinBytes && !f.starved()
}

// isOverdue reports whether a round should read no further partition.
func (f *fetch) isOverdue() bool {
	madeProgress := f.bytes > 0 || f.hasty
	return madeProgress && time.Since(f.began) >= f.broker.Delays().ForCatalog(slowRound)
}

// awaitsSignal reports whether another read is useless until the part's subscription signals.
func (p *fetchPart) awaitsSignal() bool {
	return p.sub != nil && p.Err == nil && p.offset == p.End && p.stable == p.End && !p.endMoves
}

// EndsWait reports whether the response is due whatever its size. Lost records do not end the wait,
// which slows the retries of their consumer.
func (f Fetched) EndsWait() bool {
	return f.More || f.AtEnd || f.Resume > 0 || f.Err != nil && !Unreadable(f.Err)
}

// read adds the records that a partition yields soon.
func (f *fetch) read(ctx context.Context, p *fetchPart) error {
	var v partitionView
	loaded, inRange := p.open.endLoaded(), false
	if loaded {
		var err error
		if v, err = p.open.view(ctx); err != nil {
			return err
		}
		p.End, p.endMoves = v.end.Next, v.withheld
		if readable, err := f.isolate(ctx, p, &v); !readable {
			return err
		}
		if p.offset == p.End {
			p.left = bookmarkAtEnd(v.end)
			return nil
		}
		inRange = max(p.open.knownFirst().offset, 0) <= p.offset && p.offset < p.End
		if p.More = inRange && !p.fits(1); p.More {
			return nil
		}
	}
	b, running := f.detached.take(func(b *backgroundRead) bool { return b.open == p.open && b.from == p.offset })
	if b != nil && !f.outdated(p, b.mark) {
		if ok, err := b.collect(ctx, p); ok {
			return err
		}
	}
	// The view of a closed partition may show a later topic.
	if inRange && !p.open.closed.Load() {
		if !f.prefetches.view(p.prefetchKey()).active() && f.readLocal(ctx, p, v.end.Last) {
			return nil
		}
		if !running && f.readShared(ctx, p, &v) {
			return nil
		}
	}
	crowded, refused := !f.detached.slots.HasRoom(f.caller.Account(), 1), p.open.refused.Load()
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
	if p.left.offset == p.offset {
		p.open.remember(p.offset, p.left)
	}
	endOnly := !loaded && !p.open.closed.Load() && (len(f.parts) > 1 || f.req.Committed || f.broker.Outcomes().Cached().Used())
	return f.readBriefly(ctx, p, crowded, endOnly)
}

func (f *fetch) readBriefly(ctx context.Context, p *fetchPart, crowded, endOnly bool) error {
	b, patience := f.startRead(ctx, p, crowded, endOnly), readPatience
	if f.hasty && !crowded {
		patience = hastyPatience
	} else if len(f.parts) == 1 && f.detached.count() == 0 { // it delays nothing else
		patience = slowRound
	}
	awaitDone(ctx, b.done, patience)
	switch f.detached.detach(b) {
	case readFinished:
		if endOnly && b.err == nil {
			return f.read(ctx, p)
		}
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
	if !f.subscribe(ctx) {
		f.round(ctx) // it reports the error
		return
	}
	for began := time.Now(); ; {
		f.set.activateWoken(len(f.parts))
		for _, p := range f.addActive() {
			p.Err = f.authorizeOpen(p.open)
		}
		f.applyChangedACLs()
		finished, wait := f.detached.nextFinish(), min(f.req.MaxWait, broker.MaxWait)
		if f.round(ctx) || slices.ContainsFunc(f.parts, func(p *fetchPart) bool { return p.sub != nil && p.sub.Ended() }) {
			return
		}
		if !f.delayed {
			finished = nil
		} else if f.starved() {
			wait = max(wait, slowFetch)
		}
		if time.Since(began) >= wait || !f.awaitChange(ctx, finished, wait-time.Since(began)) {
			return
		}
	}
}

// awaitChange reports whether another round is due. It polls only while a part is held up by an open
// transaction or an upload of imported rows.
func (f *fetch) awaitChange(ctx context.Context, finished <-chan struct{}, wait time.Duration) bool {
	var poll <-chan time.Time
	if slices.ContainsFunc(f.parts, func(p *fetchPart) bool { return p.endMoves }) {
		poll = time.After(withheldPoll)
	}
	for awaited, deadline := f.awaited(), time.Now().Add(wait); time.Now().Before(deadline); wakeup.Yield(ctx) {
		var changed <-chan struct{}
		if len(awaited) > 0 {
			if changed, wait = f.broker.Outcomes().Changed(), f.outcomePoll(); f.anyEnded(ctx, awaited) {
				return true
			}
		}
		select {
		case <-f.set.wake:
		case <-f.set.rulesChanged:
		case <-finished:
		case <-poll:
		case <-changed:
			continue
		case <-time.After(min(wait, time.Until(deadline))):
			continue
		case <-f.broker.Options().Stopping:
			return false
		case <-ctx.Done():
			return false
		}
		wakeup.Yield(ctx)
		return true
	}
	return false
}
