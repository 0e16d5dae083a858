package wal

import (
	"context"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/strandline/strandline/segment"
)

const (
	// spareBuffers is a double buffer: one fills while the other is written.
	spareBuffers = 2
	// spareBytes caps a buffer that is kept, and spareSmall one that is kept for ever: a
	// larger one goes once spareIdle groups in a row had no use for a quarter of it, so
	// that a burst's memory is given back and a steady load of large rows does not grow
	// its buffers anew for each group.
	spareBytes = 32 << 20
	spareSmall = 4 << 20
	spareIdle  = 64
	// hashAside is from how many bytes on a group is digested beside its write and
	// fdatasync, not before them.
	hashAside = 256 << 10
)

// commitLoop is the log's one writer: it takes all that is queued, writes and
// fsyncs it run by run, and wakes the callers in order. What arrives meanwhile
// is the next group.
func (l *Log) commitLoop() {
	defer close(l.stopped)
	for {
		runs, ok := l.take()
		if !ok {
			return
		}
		for i, r := range runs {
			if err := l.commit(r); err != nil {
				l.fail(runs[i:], err)
				break
			}
		}
	}
}

// take waits for work, and on purpose for more of it within the batch window.
// It returns no runs if a round has committed them, and false once the log closes and nothing is left to write.
func (l *Log) take() ([]*run, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gather()
	for len(l.queue) == 0 && !l.closing {
		l.work.Wait()
	}
	if len(l.queue) == 0 {
		return nil, false
	}
	if l.cfg.BatchWindow > 0 && !l.urgent && l.unflushed < l.cfg.SegmentBytes {
		l.mu.Unlock()
		l.linger()
		l.mu.Lock()
	}
	if r := l.queue[0]; r.opening != nil && len(r.marks) > 0 && !r.seal && l.cfg.BatchWindow == 0 && l.frequent {
		// More frames and the Seal can join the run while its file is being created.
		l.inflight, r.opening = &run{opening: r.opening, done: make(chan struct{})}, nil
		runs := []*run{l.inflight}
		l.siblings.group(runs)
		return runs, true
	}
	l.awaitDeferred()
	l.awaitTogether()
	if l.fitsRound() {
		l.mu.Unlock()
		committed := l.cfg.Rounds.commit(l)
		l.mu.Lock()
		if committed {
			return nil, true
		}
		l.awaitTogether()
	}
	return l.takeQueue(), true
}

// awaitTogether releases mu while it waits.
func (l *Log) awaitTogether() {
	for l.together > 0 {
		l.work.Wait()
	}
}

// takeQueue makes the queued runs the next group. The caller holds mu.
func (l *Log) takeQueue() []*run {
	l.calm()
	runs := l.dropQueue()
	l.inflight = runs[len(runs)-1]
	l.siblings.group(runs)
	return runs
}

// dropQueue empties the queue, and returns its runs. The caller holds mu.
func (l *Log) dropQueue() []*run {
	runs := l.queue
	l.queue = nil
	l.queued.Store(0)
	for _, r := range runs {
		if r.callers > 0 {
			l.cfg.Rounds.callers.queued.Add(-r.callers)
		}
	}
	return runs
}

// sealsOften reports whether the last segments were sealed at more than ten per second. The caller holds mu.
func (l *Log) sealsOften() bool {
	const segments = 20
	n := len(l.sealed)
	if n <= segments {
		return false
	}
	took := l.sealed[n-1].SealedAt.Sub(l.sealed[n-1-segments].SealedAt)
	return 0 < took && took < 2*time.Second
}

// linger waits for the batch window, or until somebody needs the disk now.
func (l *Log) linger() {
	t := time.NewTimer(l.cfg.BatchWindow)
	defer t.Stop()
	select {
	case <-t.C:
	case <-l.hurry:
	}
}

// hurryUp cuts a batch window short: a flush, a Seal or a close waits for it.
// Under mu.
func (l *Log) hurryUp() {
	l.urgent = true
	if l.deferral.frames > 0 {
		l.work.Signal()
	}
	select {
	case l.hurry <- struct{}{}:
	default:
	}
}

// calm ends the hurry: all that was queued is being written. Under mu.
func (l *Log) calm() {
	l.urgent = false
	select {
	case <-l.hurry:
	default:
	}
}

// commit makes one run durable, or says why not. Nothing is acknowledged before
// the fdatasync that covers it has returned nil.
func (l *Log) commit(r *run) error {
	if r.opening != nil {
		if err := l.openSegment(r.opening); err != nil {
			return err
		}
	}
	if len(r.marks) == 0 && !r.seal {
		l.done(r)
		return nil
	}
	if err := l.ensureAdopted(); err != nil {
		return err
	}
	f, err := l.write(r)
	if err != nil {
		return err
	}
	f.announce()
	begin := time.Now()
	err = l.syncRun()
	return f.finish(err, time.Since(begin))
}

// syncRun makes what was written durable.
func (l *Log) syncRun() error { return syncGroup(l.file, l.siblings.released) }

// digestRun takes the run into next: at once, if it is small or its Seal has to tell the
// digest; else on another core, and next is whole once aside is closed.
func (l *Log) digestRun(r *run) (aside <-chan struct{}) {
	if r.seal || len(r.buf) < hashAside {
		hash(&l.next, r.buf)
		return nil
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		hash(&l.next, r.buf)
	}()
	return done
}

// advance moves the durable end over the run.
func (l *Log) advance(r *run, end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.durable.end = end
	l.durable.frames += uint32(len(r.marks))
	l.durable.next += r.rows
	l.durable.open = !r.seal
	l.prefix = prefixDigest{l.digest.Sum64(), true}
	l.unflushed -= int64(len(r.buf))
	for _, c := range r.consumers {
		segment.ApplyConsumer(l.carried.consumers, c.kind, c.Consumer)
	}
	for _, p := range r.producers {
		segment.ApplyDigested(l.carried.producers, p.Producer, p.digest)
	}
	l.scheduleIndex()
}

// done wakes the run's callers, in the order in which they wait, and takes its
// buffer back.
func (l *Log) done(r *run) {
	l.mu.Lock()
	l.recycle(r)
	l.mu.Unlock()
	close(r.done)
}

// recycle keeps the buffer for a later run. Under mu.
func (l *Log) recycle(r *run) {
	if c := cap(r.buf); c > 0 && c <= spareBytes && len(l.spare) < spareBuffers && l.wanted(r.buf) {
		l.spare = append(l.spare, r.buf[:0])
	}
	if cap(r.marks) > 0 && len(l.spareLists) < spareBuffers {
		clear(r.producers)
		l.spareLists = append(l.spareLists, runLists{r.marks[:0], r.producers[:0]})
	}
	r.buf, r.runLists, r.consumers, r.opening = nil, runLists{}, nil, nil
}

// wanted says whether a buffer is worth its memory. Under mu.
func (l *Log) wanted(buf []byte) bool {
	switch {
	case l.cfg.SpareBufferBytes > 0 && int64(cap(buf)) > l.cfg.SpareBufferBytes:
		return false
	case cap(buf) <= spareSmall:
		return true
	case len(buf) >= cap(buf)/4:
		l.idleGroups = 0
		return true
	}
	l.idleGroups++
	return l.idleGroups < spareIdle
}

// sealedSegment describes the open segment with its Seal. Only the committer calls it.
func (l *Log) sealedSegment(seal segment.Seal, size int64) SealedSegment {
	start := &l.durable.start
	return SealedSegment{
		ID: start.ID, UUID: l.durable.uuid, Prev: start.Prev, Chain: start.Chain,
		Base: start.Base, Next: seal.Next, Term: start.Term,
		Frames: seal.Frames, Bytes: size, Digest: seal.Digest,
		SealedAt: l.cfg.Now(), Path: segmentPath(l.dir, start.ID),
	}
}

// finishSegment closes the sealed file, tells who waits, and leaves index.json
// as the witness that the Seal is durable.
func (l *Log) finishSegment(r *run, seal segment.Seal) error {
	cerr := l.file.Close()
	l.file = nil
	l.mu.Lock()
	d := l.durable
	s := l.sealedSegment(seal, d.end)
	l.sealed = append(l.sealed, s)
	l.frequent = l.sealsOften()
	l.mu.Unlock()
	l.metrics.seals.Add(1)
	// Before the waiters: who goes on from a seal finds that OnSealed knew of it.
	if l.cfg.OnSealed != nil {
		l.cfg.OnSealed(s)
	}
	l.done(r)
	// With a large producer table or frequent seals, that is left to the timer.
	if d.start.ProducersFrom == 0 && !l.frequent {
		l.writeIndex()
	}
	if cerr != nil {
		// The bytes are fsynced, the descriptor is gone either way.
		l.cfg.Logger.Warn("close of a sealed segment failed", "path", s.Path, "err", cerr)
	}
	return nil
}

// timedSync is fdatasync, counted and timed.
func (l *Log) timedSync(f File) error {
	begin := time.Now() // a duration of the disk, not a time of the log
	err := f.Sync()
	l.metrics.synced(time.Since(begin))
	return err
}

// Sync returns once every append so far is durable, or says why one is not.
func (l *Log) Sync(ctx context.Context) error {
	l.mu.Lock()
	last := l.lastUnfinished()
	err := l.usable()
	if err == nil && l.stall != nil {
		err = l.stall
	}
	if err == nil && last != nil {
		l.hurryUp()
	}
	l.mu.Unlock()
	if err != nil || last == nil {
		return err
	}
	_, err = Ticket{run: last}.Wait(ctx)
	return err
}

// lastUnfinished returns the newest run whose callers have not been woken, or nil. The caller holds mu.
func (l *Log) lastUnfinished() *run {
	if n := len(l.queue); n > 0 {
		return l.queue[n-1]
	}
	if l.inflight == nil {
		return nil
	}
	select {
	case <-l.inflight.done:
		return nil
	default:
		return l.inflight
	}
}

// hash feeds a digest, whose Write is documented to return no error.
func hash(d *xxhash.Digest, b []byte) { _, _ = d.Write(b) }
