package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
)

// HopFailure is why an entry could not open a hop. It is a metric label.
type HopFailure string

// The reasons.
const (
	HopUnreachable HopFailure = "unreachable"
	HopRefused     HopFailure = "refused"
	// HopUnsupported means that the owner is too old for the greeting, or has no Kafka listener.
	HopUnsupported HopFailure = "unsupported"
	// HopMoved means that the writer does not own the shard, or does not know the entry yet.
	// That is normal during a move or a reshard.
	HopMoved HopFailure = "moved"
)

const (
	// reportAfter keeps moves and quick takeovers out of the log and the status.
	reportAfter = 4 * time.Second
	// forgetAfter exceeds the longest default reconnect backoff of clients.
	forgetAfter = 20 * time.Second
	warnEvery   = time.Minute
)

// RouterStats describes the problems of one entry.
type RouterStats struct {
	// ShardsWithoutPort is the number of shards beyond the port range.
	ShardsWithoutPort int
	// Failures counts the failed attempts to open a hop.
	Failures map[HopFailure]int64
	// Failing lists the owners to which hops keep failing, sorted by address.
	Failing []FailingOwner
}

// FailingOwner is a writer whose shards this entry's clients cannot use.
type FailingOwner struct {
	Address string
	Reason  HopFailure
	Detail  string // the last error, with the next step
}

type failingOwner struct {
	FailingOwner
	first, last, warned time.Time
}

func (o *failingOwner) persistent() bool {
	return o.Reason == HopUnsupported || o.Reason == HopRefused || o.last.Sub(o.first) >= reportAfter
}

type hopFailures struct {
	log *slog.Logger

	mu      sync.Mutex
	counts  map[HopFailure]int64
	byOwner map[string]*failingOwner
}

// note records the result of an attempt to open a hop.
func (f *hopFailures) note(owner string, err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forgetOld()
	o := f.byOwner[owner]
	now := time.Now()
	if err == nil {
		if o != nil {
			*o = failingOwner{warned: o.warned}
		}
		return
	}
	if o == nil {
		o = new(failingOwner)
		f.byOwner[owner] = o
	}
	// While a client waits, attempts follow each other closely. After a gap, this is another incident.
	if now.Sub(o.last) > greetingTime+time.Second {
		o.first = now
	}
	o.FailingOwner = describeFailure(owner, err)
	mayBeRegistering := errors.Is(err, errNotWriter) && now.Sub(o.first) < reportAfter
	if mayBeRegistering { // every writer does so again after a reshard
		o.Reason = HopMoved
	}
	o.last = now
	f.counts[o.Reason]++
	if o.persistent() && now.Sub(o.warned) >= warnEvery {
		o.warned = now
		f.log.Warn("cannot relay Kafka connections to a shard's owner", "owner", owner, "reason", o.Reason, "error", o.Detail)
	}
}

// refuses reports whether the last attempt to open a hop to an owner was refused.
func (f *hopFailures) refuses(owner string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	o := f.byOwner[owner]
	return o != nil && o.Reason == HopRefused
}

func (f *hopFailures) forgetOld() {
	maps.DeleteFunc(f.byOwner, func(_ string, o *failingOwner) bool {
		return time.Since(o.last) > forgetAfter && time.Since(o.warned) > warnEvery
	})
}

func describeFailure(owner string, err error) FailingOwner {
	switch {
	case errors.Is(err, errNotOwner):
		return FailingOwner{owner, HopMoved, err.Error()}
	case errors.Is(err, errOldOwner):
		return FailingOwner{owner, HopUnsupported, err.Error()}
	case errors.Is(err, errRefused):
		return FailingOwner{owner, HopRefused, err.Error()}
	}
	return FailingOwner{owner, HopUnreachable, fmt.Sprintf("%v; check the owner's log and --advertise, and this writer's --ca and --client-cert", err)}
}

// Stats returns a snapshot.
func (r *Router) Stats() RouterStats {
	var st RouterStats
	if r.opts.Ports > 0 {
		st.ShardsWithoutPort = max(r.opts.Deployment.ShardCount()-r.opts.Ports, 0)
	}
	f := &r.failures
	f.mu.Lock()
	defer f.mu.Unlock()
	st.Failures = maps.Clone(f.counts)
	for _, address := range slices.Sorted(maps.Keys(f.byOwner)) {
		if o := f.byOwner[address]; o.persistent() && time.Since(o.last) <= forgetAfter {
			st.Failing = append(st.Failing, o.FailingOwner)
		}
	}
	return st
}
