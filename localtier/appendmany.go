package localtier

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/segment"
)

// StreamAppend is one append of AppendMany, which sets Result and Err.
type StreamAppend struct {
	Stream  string
	Rows    []segment.Row
	Options AppendOptions

	Result Result
	Err    error
}

// AppendMany has the effect of concurrent calls of AppendWith: each append succeeds or fails by
// itself, and they are in no particular order. Appends with the same shard and acknowledgement
// level share one admission, one write and one fsync. No two appends may share a slice of rows.
func (w *Writer) AppendMany(ctx context.Context, appends []StreamAppend) {
	groups := w.groupAppends(appends)
	if len(groups) == 0 {
		return
	}
	var running sync.WaitGroup
	for _, g := range groups[1:] {
		ctx := wakeup.Of(ctx).Start(ctx, g.appends[0].Stream)
		running.Go(func() { g.run(ctx) })
	}
	groups[0].run(ctx)
	running.Wait()
}

// groupAppends fails the invalid appends, and groups the others.
func (w *Writer) groupAppends(appends []StreamAppend) (groups []*appendGroup) {
	type key struct {
		shard segment.Shard
		ack   Ack
		// A request is within a namespace.
		namespace, request string
	}
	byKey := map[key]*appendGroup{}
	var g *appendGroup
	var previous key
	for i := range appends {
		a := &appends[i]
		ack, err := w.checkOptions(&a.Options)
		a.Result, a.Err = Result{}, cmp.Or(err, segment.CheckStream(a.Stream))
		if a.Err != nil {
			continue
		}
		k := key{shard: segment.ShardOf(a.Stream, w.opts.Topology.Shards), ack: ack, request: a.Options.Request}
		if k.request != "" {
			k.namespace, _ = namespace.Split(a.Options.Producer.ID)
		}
		if g == nil || k != previous {
			g, previous = byKey[k], k
		}
		if g == nil {
			g = &appendGroup{w: w, ack: ack}
			if len(groups) == 0 { // usually the only one
				g.appends = make([]*StreamAppend, 0, len(appends))
			}
			byKey[k], groups = g, append(groups, g)
		}
		g.appends = append(g.appends, a)
	}
	return groups
}

// appendGroup is one shard's part of AppendMany. It stores the appends that can be queued at once.
// One that has to wait or is refused has written nothing, and leaves the group for AppendWith. So
// retries, conditions and errors are decided in one place, and no stream holds up another.
// Only the retry of a whole Request is answered in the group, by the function that AppendWith uses.
type appendGroup struct {
	w       *Writer
	ack     Ack
	appends []*StreamAppend
	alone   sync.WaitGroup // appends that have left
}

func (g *appendGroup) run(ctx context.Context) {
	s, err := g.w.beginAppend(ctx, g.appends[0].Stream, g.ack)
	if err != nil {
		for _, a := range g.appends {
			a.Err = forStream(err, a.Stream)
		}
		return
	}
	// This must follow endAppend, because those appends may wait for a handover, which waits for the group.
	defer g.alone.Wait()
	write := newSharedWrite(s.appends, g.ack, len(g.appends))
	defer write.release()
	if first := &g.appends[0].Options; first.Request != "" {
		write.request = first.requestName()
		// Appends that waited by themselves would each take an entry. They report the error.
		_ = s.retries.awaitWindow(ctx, first.Producer.ID)
	}
	var left []*StreamAppend
	for _, a := range g.appends {
		if !write.add(ctx, a) {
			left = append(left, a)
		}
	}
	g.appendAlone(ctx, left)
	traced, done := ctx, untraced
	if len(write.members) > 0 {
		traced, done = s.traced(ctx, write.describe())
	}
	g.appendAlone(ctx, write.enqueue(traced))
	done(write.acknowledge(traced, s.auto))
}

func (g *appendGroup) appendAlone(ctx context.Context, appends []*StreamAppend) {
	for _, a := range appends {
		ctx := wakeup.Of(ctx).Start(ctx, a.Stream)
		g.alone.Go(func() { a.Result, a.Err = g.w.AppendWith(ctx, a.Stream, a.Rows, a.Options) })
	}
}

// forStream makes a shard's refusal name the given stream.
func forStream(err error, stream string) error {
	refusal, ok := errors.AsType[*NotOwnerError](err)
	if !ok {
		return err
	}
	own := *refusal
	own.Stream = stream
	return &own
}
