package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/streams/streamops"
)

const (
	// workerIdle is how long a process keeps a member's queues after its last request here.
	workerIdle = 2 * streamops.MemberLease
	// maxWorkers per process is below the limit on followers, because each reads several chains.
	maxWorkers = 2000
)

// workers has what this process remembers of the members of prefix cursors that pull from it. All of it
// can be dropped at any time, so a member may send each request to another process.
type workers struct {
	mu    sync.Mutex
	byKey map[workerKey]*worker
}

// workerKey includes the token, because the queues present it to other writers.
type workerKey struct {
	cursor        streamops.PrefixCursorID
	member, token string
}

// worker is one member in this process.
type worker struct {
	turn    chan struct{}      // held by the pull in flight, which owns the fields after the blank line
	idle    *time.Timer        // calls dismiss
	dismiss context.CancelFunc // ends the worker
	ended   context.Context
	closed  chan struct{}

	queues       *prefixQueues
	options      tailOptions // of the queues
	generation   uint64      // of the cursor that the queues read for
	joined       time.Time   // by the catalog's clock
	renewed      time.Time
	rebalanced   time.Time
	storedPassed time.Time
	members      streamops.Members // as of rebalanced
}

// enterWorker returns a member's state once no other pull is using it.
func (b *Broker) enterWorker(ctx context.Context, key workerKey) (_ *worker, leave func(), _ error) {
	w, err := b.findWorker(key)
	if err != nil {
		return nil, nil, err
	}
	select {
	case w.turn <- struct{}{}:
		wakeup.Yield(ctx)
		return w, func() { <-w.turn }, nil
	case <-w.ended.Done():
		return nil, nil, fmt.Errorf("%w: member %q has just left; pull again", ErrBusy, key.member)
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
}

func (b *Broker) findWorker(key workerKey) (*worker, error) {
	all := &b.workers
	all.mu.Lock()
	defer all.mu.Unlock()
	if w := all.byKey[key]; w != nil && w.ended.Err() == nil {
		w.idle.Reset(workerIdle)
		return w, nil
	}
	if wakeup.Closed(b.opts.Stopping) {
		return nil, fmt.Errorf("%w: pull from another server", ErrStopping)
	}
	if len(all.byKey) >= maxWorkers {
		return nil, fmt.Errorf("%w: this server has %d members of prefix cursors; use another one", ErrBusy, maxWorkers)
	}
	w := &worker{turn: make(chan struct{}, 1), closed: make(chan struct{}), queues: b.newPrefixQueues()}
	w.ended, w.dismiss = context.WithCancel(context.Background())
	w.idle = time.AfterFunc(workerIdle, w.dismiss)
	if all.byKey == nil {
		all.byKey = map[workerKey]*worker{}
	}
	all.byKey[key] = w
	go all.closeWhenEnded(key, w, b.opts.Stopping)
	return w, nil
}

func (all *workers) closeWhenEnded(key workerKey, w *worker, stopping <-chan struct{}) {
	defer close(w.closed)
	select {
	case <-w.ended.Done():
	case <-stopping:
		w.dismiss()
	}
	w.turn <- struct{}{} // permanently
	w.idle.Stop()
	w.queues.close()
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey[key] == w {
		delete(all.byKey, key)
	}
}

// touch keeps a member's queues, and returns nil if it has none here.
func (all *workers) touch(key workerKey) *worker {
	all.mu.Lock()
	defer all.mu.Unlock()
	w := all.byKey[key]
	if w != nil {
		w.idle.Reset(workerIdle)
	}
	return w
}
