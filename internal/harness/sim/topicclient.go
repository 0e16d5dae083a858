package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// topicClient calls the services of writers, as a Kafka client does through the listener.
type topicClient struct {
	p       *process
	rng     *rand.Rand
	leaders map[string]*topicServer // by stream or group, until a request fails
}

// newTopicClient returns a client in a process that no fault or rebuild stops.
func (s *Sim) newTopicClient() *topicClient {
	s.lives["k"]++
	p := s.newBareProcess(fmt.Sprint("k", s.lives["k"]))
	p.immune, p.external, s.processes[p.name] = true, true, p
	return p.topicClient()
}

func (p *process) topicClient() *topicClient {
	return &topicClient{p: p, rng: p.rand("client", 0), leaders: map[string]*topicServer{}}
}

func (c *topicClient) upTo(limit time.Duration) time.Duration {
	return time.Duration(1 + c.rng.Int64N(int64(limit)))
}

func (c *topicClient) repeat(pace time.Duration, turn func()) {
	c.p.sim.running.Go(func() {
		for c.p.pause(c.p.ctx, c.upTo(pace)) {
			turn()
		}
	})
}

// ownerOf returns the name of the last process that acquired the shard of a stream or group.
func (s *Sim) ownerOf(name string) (owner string) {
	t := node.Newest(s.epochs())
	s.cat.View(func(v memory.View) {
		if row := v.Chain(segment.Chain{Epoch: t.Epoch, Shard: shardOf(name, t.Shards)}); row != nil {
			owner = row.Address
		}
	})
	return owner
}

// leaderOf keeps a replaced leader for as long as that responds without an error.
func (c *topicClient) leaderOf(name string) *topicServer {
	if s := c.p.sim; c.leaders[name] == nil {
		owner := s.ownerOf(name)
		s.mu.Lock()
		defer s.mu.Unlock()
		c.leaders[name] = s.servers[owner]
	}
	return c.leaders[name]
}

// leads reports whether the catalog has the server as the owner of a stream or group.
func (t *topicServer) leads(name string) (current bool) {
	log := t.stack.Broker.StreamLog(name)
	t.p.sim.cat.View(func(v memory.View) {
		row := v.Chain(log.Chain())
		current = row != nil && !row.Closed && row.Term == log.Term()
	})
	return current
}

// send runs handle at the leader of a stream or group. The request's arrival is a step, so it can be
// refused, lose its response, or be served after send has returned.
func send[T any](c *topicClient, what, name string, handle func(context.Context, *topicServer) (T, error)) (none T, err error) {
	defer func() {
		if err != nil {
			delete(c.leaders, name)
		}
	}()
	s, to, timeout := c.p.sim, c.leaderOf(name), 4*time.Second+c.upTo(8*time.Second)+c.p.sim.cfg.slow.patience
	if to == nil || to.ctx.Err() != nil || !c.p.alive() {
		return none, errConnRefused
	}
	type response struct {
		value T
		err   error
	}
	responses := make(chan response, 1)
	arrival := &call{p: to.p, what: stepRequest, key: c.p.name + " " + what + " " + name, mutates: true}
	arrival.apply = func(f fate) {
		task := named(to.ctx, "request "+strconv.Itoa(s.stepCount()))
		s.running.Go(func() {
			if wakeup.Yield(task); task.Err() != nil || !to.p.alive() {
				return
			}
			ctx, cancel := context.WithTimeout(task, timeout-time.Second)
			defer cancel()
			value, err := handle(ctx, to)
			to.p.log().Info("served", "request", arrival.key, "response", value, "err", err)
			if f.kind == FaultNone {
				responses <- response{value, err}
			}
		})
	}
	s.running.Go(func() {
		if s.park(context.Background(), arrival).kind != FaultNone {
			responses <- response{err: errConnReset}
		}
	})
	r := response{err: errConnReset}
	select {
	case r = <-responses:
	case <-to.ctx.Done():
	case <-time.After(timeout):
	}
	if wakeup.Yield(c.p.ctx); to.ctx.Err() != nil || !c.p.alive() {
		return none, errConnReset
	}
	return r.value, r.err
}

// do is send for a request without a result.
func (c *topicClient) do(what, name string, handle func(context.Context, *topicServer) error) error {
	_, err := send(c, what, name, func(ctx context.Context, t *topicServer) (struct{}, error) { return struct{}{}, handle(ctx, t) })
	return err
}
