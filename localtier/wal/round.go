package wal

import (
	"sync"
	"time"
)

// After syncing queueAfter files in shared rounds, a lane gets a syncQueue. The kernel takes tens of milliseconds
// to free one when the process exits, which a short command would notice.
const queueAfter = 256

// lane runs one round at a time. It belongs to that round's leader.
type lane struct {
	logs    []*Log
	flights []flight
	files   []File
	results [roundLogs]error

	expected int64 // the callers that the round waits for

	sharedFiles int
	queue       *syncQueue // may be nil
}

// run commits the groups of ln.logs, and gives each log its role. It returns how long the syncs took.
func (ln *lane) run() (took time.Duration) {
	ln.write()
	for i := range ln.flights {
		ln.flights[i].announce() // all at once, so that they can share a copy
	}
	begin := time.Now()
	ln.sync()
	took = time.Since(begin)
	for i := range ln.flights {
		f := &ln.flights[i]
		if err := f.finish(ln.results[i], took); err != nil {
			f.log.fail([]*run{f.run}, err)
		}
		f.log.role <- wasCommitted
	}
	return took
}

// write fills flights and files. The logs that need no sync get their role.
func (ln *lane) write() {
	ln.flights, ln.files = ln.flights[:0], ln.files[:0]
	for _, l := range ln.logs {
		l.sharedRound = len(ln.logs) > 1 || ln.expected > 0
		r := l.takeForRound()
		if r == nil {
			l.role <- commitsAlone
			continue
		}
		f, err := l.write(r)
		if err != nil {
			l.fail([]*run{r}, err)
			l.role <- wasCommitted
			continue
		}
		ln.flights, ln.files = append(ln.flights, f), append(ln.files, l.file)
	}
}

// sync syncs all files in parallel, and sets their results.
func (ln *lane) sync() {
	queued := 0
	if len(ln.flights) > 1 {
		queued = ln.syncQueued()
	}
	if queued == len(ln.flights) {
		return
	}
	var others sync.WaitGroup
	for i := queued + 1; i < len(ln.flights); i++ {
		others.Go(func() { ln.results[i] = ln.flights[i].log.syncRun() })
	}
	ln.results[queued] = ln.flights[queued].log.syncRun()
	others.Wait()
}

// syncQueued returns how many of the leading files have their result.
func (ln *lane) syncQueued() int {
	before := ln.sharedFiles
	ln.sharedFiles += len(ln.flights)
	if before < queueAfter && ln.sharedFiles >= queueAfter {
		ln.queue = newSyncQueue()
	}
	if ln.queue == nil {
		return 0
	}
	for _, f := range ln.flights {
		f.log.file.Start(f.run.off, f.end-f.run.off) // so that the syncs reach their flushes together
	}
	n, err := ln.queue.sync(ln.files, ln.results[:])
	if err != nil {
		ln.queue = nil
	}
	return n
}

// fitsRound reports whether the queue is one small group for the open file. The caller holds mu.
func (l *Log) fitsRound() bool {
	if l.cfg.Rounds == nil || l.file == nil || len(l.queue) != 1 {
		return false
	}
	r := l.queue[0]
	return r.opening == nil && !r.seal && len(r.marks) > 0 && len(r.buf) <= roundBytes
}

// takeForRound returns nil if the queue has changed so that its own committer must take it.
func (l *Log) takeForRound() *run {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.fitsRound() || l.together > 0 {
		return nil
	}
	return l.takeQueue()[0]
}
