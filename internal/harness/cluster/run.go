//go:build unix

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/segment"
)

// scenario describes a deployment and its load.
type scenario struct {
	Servers
	seed                                   uint64
	shards                                 uint32 // 0 creates no deployment
	writerCount, auditorCount, readerCount int
	writerFlags, auditorFlags              string // override the common ones
	// auto runs automatic writers behind one address.
	auto bool
	// sharedOnly makes every append ack=shared, so that no row may be missing or doubled.
	sharedOnly bool
	// mirrored keeps the mirror on and sends ack=mirrored in place of ack=shared. The ledger
	// demands the same of both.
	mirrored bool
	// minimum keeps PostgreSQL's minimum acknowledgement. With mirrored, no setting is changed.
	minimum bool
	// lossless declares that failovers lose no commit.
	lossless bool
	// kafka gives the writers a listener. Its topic replaces the usual streams.
	kafka bool
	// strict expects that faults stay invisible: calls of package client never fail, and no
	// process logs an unexpected error.
	strict       bool
	pace         time.Duration // a producer's longest pause between appends
	fatStreams   int           // streams with large rows
	extraStreams int           // per shard, beyond the usual two
}

// run is a scenario in progress. Its methods abort the run on an error of the harness, and
// record a finding when the product breaks a promise.
type run struct {
	scenario
	fleet
	ctx     context.Context
	abort   context.CancelFunc
	site    *Site
	catalog catalog.Catalog // the harness's own connection
	ledger  *ledger
	watch   *watch
	*report

	// Clients loop until loading ends, and finish the call they are in.
	loading   context.Context
	stopLoad  context.CancelFunc
	clients   sync.WaitGroup
	following sync.WaitGroup
	producers []*producer
	consumers []*consumer
	followers []*follower
	windows   []window
	topic     *kafkaLoad // nil without Kafka clients
	bank      *bank      // nil without Kafka Streams

	transactors *transactors // nil unless the scenario starts them

	// catalogMu is locked, and catalogFaults is odd, from the loss of the catalog until its rebuild.
	catalogMu     sync.RWMutex
	catalogFaults atomic.Int64
	keyRevoked    atomic.Bool // the bucket's key is being rotated
}

// run starts the deployment in dir, calls script, and stops everything.
func (s scenario) run(ctx context.Context, dir string, script func(*run)) (*report, error) {
	r := &run{scenario: s, report: newReport()}
	r.ctx, r.abort = context.WithCancel(ctx)
	defer r.abort()
	r.loading, r.stopLoad = context.WithCancel(r.ctx)
	r.ledger, r.watch = newLedger(s.streamNames(), s.shards, r.complain), newWatch(r)
	var err error
	if r.site, err = Open(ctx, dir, s.Servers); err != nil {
		return r.report, err
	}
	var main sync.WaitGroup
	main.Go(func() {
		r.startFleet()
		script(r)
	})
	main.Wait()
	r.abort()
	r.clients.Wait()
	r.following.Wait()
	if r.site.proxy != nil {
		for op, n := range r.site.proxy.Counts() {
			r.add("requests "+cmp.Or(string(op), "other"), n)
		}
	}
	return r.report, errors.Join(ctx.Err(), r.killAll(), r.site.Close(), r.failure())
}

// must aborts the run and ends the calling goroutine if err is not nil.
func (r *run) must(err error) {
	if err == nil {
		return
	}
	if r.ctx.Err() == nil {
		r.complain("aborted: %v", err)
	}
	r.abort()
	runtime.Goexit()
}

// until waits for a condition. Errors are retried.
func (r *run) until(what string, holds func() (bool, error)) {
	r.must(child.Poll(r.ctx, patience, what, holds))
}

// resumes waits for progress after a fault. A strict run has a tighter limit for that.
func (r *run) resumes(what string, holds func() (bool, error)) {
	limit := patience
	if r.strict {
		limit = 45 * time.Second
	}
	r.must(child.Poll(r.ctx, limit, what, holds))
}

// retry calls f until it succeeds.
func retry[T any](r *run, what string, f func(context.Context) (T, error)) (out T) {
	r.until(what, func() (_ bool, err error) {
		ctx, cancel := context.WithTimeout(r.ctx, 4*callTimeout)
		defer cancel()
		out, err = f(ctx)
		return err == nil, err
	})
	return out
}

func (r *run) sleep(d time.Duration) {
	child.Pause(r.ctx, d)
	r.must(r.ctx.Err())
}

// every calls step with random pauses until the load stops.
func (r *run) every(longest time.Duration, step func(*rand.Rand)) {
	rng := rand.New(rand.NewPCG(r.seed, uint64(r.add("clients", 1))))
	r.clients.Go(func() {
		for child.Pause(r.loading, time.Duration(rng.Int64N(int64(longest)))) {
			step(rng)
		}
	})
}

// cli runs a command, which may fail. The words of the line contain no spaces.
func (r *run) cli(format string, args ...any) *Process {
	p, err := r.site.Run(r.ctx, strings.Fields(fmt.Sprintf(format, args...))...)
	if ended := (*child.EndedError)(nil); !errors.As(err, &ended) {
		r.must(err)
	}
	return p
}

// ok requires that a command succeeded.
func (r *run) ok(p *Process) {
	if p.Code() != exitOK {
		r.must(fmt.Errorf("%w\n%.3000s", p.failure(), p.out))
	}
}

// catalogLost returns a function that reports whether the catalog was lost at any time since
// this call. That explains a refusal, never a wrong result.
func (r *run) catalogLost() func() bool {
	before := r.catalogFaults.Load()
	return func() bool { return before%2 == 1 || r.catalogFaults.Load() != before }
}

// chain reads a shard's row in the first epoch.
func (r *run) chain(s segment.Shard) catalog.ChainRow {
	return retry(r, "read the chains", r.catalog.Chains)[s]
}

// stream returns the zero value for a stream with no published row.
func (r *run) stream(name string) catalog.Stream {
	return retry(r, "read stream "+name, func(ctx context.Context) (catalog.Stream, error) {
		s, err := r.catalog.Stream(ctx, name)
		if errors.Is(err, catalog.ErrNotFound) {
			return catalog.Stream{}, nil
		}
		return s, err
	})
}

func (s scenario) streamNames() (out []string) {
	if s.kafka {
		return nil
	}
	for shard := range segment.Shard(s.shards) {
		out = append(out, s.nameOn(shard, "small"), s.nameOn(shard, "a/b"))
		for i := range s.extraStreams {
			out = append(out, s.nameOn(shard, fmt.Sprint("extra", i)))
		}
	}
	for i := range s.fatStreams {
		out = append(out, s.nameOn(segment.Shard(2*i), rowsSent().Fat+"x"))
	}
	return out
}

// nameOn returns a stream name that belongs to a shard of the first epoch.
func (s scenario) nameOn(shard segment.Shard, stem string) string {
	for i := 0; ; i++ {
		if name := fmt.Sprintf("%s-%d", stem, i); segment.ShardOf(name, s.shards) == shard {
			return name
		}
	}
}
