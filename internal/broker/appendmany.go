package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	// MaxAppends bounds the memory of a request, and the time for which it holds a shard's lock.
	MaxAppends = 1000
	// AppendOverhead is the most memory for one append of AppendMany. One that has to wait by
	// itself, such as a retry, needs a goroutine.
	AppendOverhead = 16 << 10
	// singleForwards limits the single-stream requests that one AppendMany causes at once.
	singleForwards = 64
)

// AppendResult is the outcome of one append of AppendMany.
type AppendResult struct {
	localtier.Result
	Err error
}

// AppendMany runs up to MaxAppends independent appends to different streams, which share fsyncs
// and slots. They must have the same Ack, Key, Request and ConfirmLater. After an error, nothing was appended. An
// append outside the caller's limits fails by itself.
func (s *Session) AppendMany(ctx context.Context, appends []Append) ([]AppendResult, error) {
	r, err := s.Rights(access.Append)
	if err != nil {
		return nil, err
	}
	if r.Streams == nil {
		return s.appendAllowed(ctx, appends)
	}
	results, own := make([]AppendResult, len(appends)), namespace.ForPrefixes(r.Streams)
	var allowed []Append
	for i, a := range appends {
		if err := s.CheckStream(r, access.Append, a.Stream); err != nil {
			results[i].Err = err
			continue
		}
		if err := s.checkAttributes(ctx, &a); err != nil {
			results[i].Err = err
			continue
		}
		a.namespace = own
		allowed = append(allowed, a)
	}
	done, err := s.appendAllowed(ctx, allowed)
	if err != nil {
		return nil, err
	}
	for i := range results {
		if results[i].Err == nil {
			results[i], done = done[0], done[1:]
		}
	}
	return results, nil
}

func (s *Session) appendAllowed(ctx context.Context, appends []Append) ([]AppendResult, error) {
	if len(appends) == 0 {
		return nil, nil
	}
	if err := s.CheckWriter(ctx, appends[0].Stream); err != nil {
		return nil, err
	}
	if err := s.admitAppends(ctx, appends); err != nil {
		return nil, err
	}
	if s.Forwards() {
		return s.appendAtOwners(ctx, appends), nil
	}
	results := make([]AppendResult, len(appends))
	refusals := map[segment.Chain]error{}
	owned := make([]int, 0, len(appends))
	for i := range appends {
		c := s.ChainOf(appends[i].Stream)
		if _, known := refusals[c]; !known {
			refusals[c] = s.refuseShard(ctx, c, appends[i].Stream)
		}
		if results[i].Err = refusals[c]; results[i].Err == nil {
			owned = append(owned, i)
		} else {
			appends[i].refund()
		}
	}
	s.appendManyHere(ctx, appends, owned, results)
	return results, nil
}

// appendManyHere sets the results of the appends with the given indexes, whose shards this writer owns.
// Each shard has its own call, so that the appends of one that has moved need not wait for the others.
func (s *Session) appendManyHere(ctx context.Context, appends []Append, indexes []int, results []AppendResult) {
	byShard := map[segment.Shard][]int{}
	for _, i := range indexes {
		shard := s.ChainOf(appends[i].Stream).Shard
		byShard[shard] = append(byShard[shard], i)
	}
	var running sync.WaitGroup
	left := len(byShard)
	for _, group := range byShard {
		if left--; left == 0 { // a new goroutine would first have to grow its stack
			s.appendToShard(ctx, appends, group, results)
			break
		}
		running.Go(func() { s.appendToShard(ctx, appends, group, results) })
	}
	running.Wait()
}

var streamAppends = sync.Pool{New: func() any { return new([]localtier.StreamAppend) }}

func (s *Session) appendToShard(ctx context.Context, appends []Append, indexes []int, results []AppendResult) {
	done, err := s.awaitTurnOf(ctx, &appends[indexes[0]], appends, indexes[1:])
	if err != nil {
		for _, i := range indexes {
			appends[i].refund()
			results[i].Err = err
		}
		return
	}
	memory := streamAppends.Get().(*[]localtier.StreamAppend)
	local := slices.Grow(*memory, len(indexes))[:len(indexes)]
	defer func() {
		clear(local)
		*memory = local[:0]
		streamAppends.Put(memory)
	}()
	for n, i := range indexes {
		a := &appends[i]
		local[n] = localtier.StreamAppend{Stream: a.Stream, Rows: a.Rows, Options: a.options()}
	}
	s.writer.AppendMany(ctx, local)
	done()
	var moved sync.WaitGroup
	for n, i := range indexes {
		a := &appends[i]
		a.settleCharge(&local[n].Result, local[n].Err)
		err := a.explain(local[n].Err)
		if s.followsShard(err) {
			moved.Go(func() { results[i].Result, results[i].Err = s.deliverAppend(ctx, *a) })
			continue
		}
		results[i] = AppendResult{local[n].Result, s.finalError(a, err)}
	}
	moved.Wait()
}

func (s *Session) appendOne(ctx context.Context, a *Append) AppendResult {
	res, err := s.appendAtOwner(ctx, a)
	return AppendResult{res, err}
}

// refuseShard returns the error for all appends to a stream's shard, or nil if it is served here.
func (e *epoch) refuseShard(ctx context.Context, c segment.Chain, stream string) error {
	err := e.acrossHandover(ctx, func() error {
		if e.Owns(c) {
			return nil
		}
		return cmp.Or[error](e.redirectAppend(ctx, stream), &localtier.NotOwnerError{Shard: c.Shard, Nobody: true})
	})
	if notOwner, ok := errors.AsType[*localtier.NotOwnerError](err); ok {
		notOwner.Stream = ""
	}
	return err
}

// appendAtOwners sends one request to each other owner.
func (s *Session) appendAtOwners(ctx context.Context, appends []Append) []AppendResult {
	const here, unknown = "here", ""
	owners, groups := map[segment.Chain]string{}, map[string][]int{}
	for i := range appends {
		c := s.ChainOf(appends[i].Stream)
		if _, ok := owners[c]; !ok {
			if owners[c] = here; !s.Owns(c) {
				owners[c], _ = s.peers.owner(ctx, c, ownerTTL) // appendOne reports the error
			}
		}
		groups[owners[c]] = append(groups[owners[c]], i)
	}
	results := make([]AppendResult, len(appends))
	var running sync.WaitGroup
	for owner, group := range groups {
		if owner == here {
			continue
		}
		running.Go(func() {
			var g errgroup.Group
			g.SetLimit(singleForwards)
			unanswered := false
			if owner != unknown && !s.peers.silent(ctx, owner) {
				part := make([]Append, len(group))
				for n, i := range group {
					part[n] = appends[i]
				}
				var forwarded []AppendResult
				forwarded, unanswered = s.forwardAppends(ctx, owner, part)
				for n, res := range forwarded {
					results[group[n]] = res
				}
			}
			for _, i := range group {
				if res := results[i]; res == (AppendResult{}) || errors.Is(res.Err, localtier.ErrNotOwner) {
					g.Go(func() error {
						results[i] = s.appendOne(ctx, &appends[i])
						if failed, ok := errors.AsType[*UnreachableError](results[i].Err); ok && unanswered {
							failed.Undelivered = false
						}
						return nil
					})
				}
			}
			_ = g.Wait() // errors are in the results
		})
	}
	s.appendManyHere(ctx, appends, groups[here], results)
	running.Wait()
	return results
}

// forwardAppends makes one attempt. Appends left without a result are safe to send again.
// unanswered means that the owner may have stored them.
func (s *Session) forwardAppends(ctx context.Context, owner string, appends []Append) (_ []AppendResult, unanswered bool) {
	ctx, stop := s.peers.whileOwner(ctx, s.ChainOf(appends[0].Stream), owner)
	defer stop()
	results, err := s.peers.remote.AppendMany(ctx, owner, s.caller, appends)
	s.peers.noteResult(ctx, owner, err)
	failed, unreachable := errors.AsType[*UnreachableError](err)
	if err == nil || chainread.Moved(err) || errors.Is(err, errors.ErrUnsupported) || unreachable && !failed.Sent {
		return results, false
	}
	results = make([]AppendResult, len(appends))
	for i := range appends {
		if !unreachable || !appends[i].repeatable() {
			results[i].Err = err
		}
	}
	return results, unreachable
}
