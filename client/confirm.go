package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/segment"
)

// confirmPosts limits the shards that one group confirms at once.
const confirmPosts = 64

// appendGroup is consecutive appends that are confirmed together, with one request per shard.
type appendGroup struct {
	appends []*pendingAppend
	memory  int

	confirmation *confirmation // nil while the group takes more appends
}

// confirmation runs in the background. Its results are valid once done is closed.
type confirmation struct {
	cancel context.CancelFunc
	done   chan struct{}

	through     map[shardTerm]segment.Seq // of the terms whose request succeeded
	err         error
	interrupted bool // its context ended, which may be that of an earlier call
}

func termOf(a *Appended) shardTerm { return shardTerm{a.Epoch, a.Shard, a.Term} }

// startConfirming does nothing if it has been called before.
func (g *appendGroup) startConfirming(ctx context.Context, c *Client, ack Ack) {
	if g.confirmation != nil {
		return
	}
	newest := map[shardTerm]Appended{}
	for _, p := range g.appends {
		if term := termOf(&p.result); p.unconfirmed && p.result.Last > newest[term].Last {
			newest[term] = p.result
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	f := &confirmation{cancel: cancel, done: make(chan struct{}), through: map[shardTerm]segment.Seq{}}
	g.confirmation = f
	go func() {
		defer close(f.done)
		defer cancel()
		f.err = f.run(ctx, c, ack, newest)
		f.interrupted = f.err != nil && ctx.Err() != nil
	}()
}

func (f *confirmation) run(ctx context.Context, c *Client, ack Ack, newest map[shardTerm]Appended) error {
	var mu sync.Mutex
	var requests errgroup.Group
	requests.SetLimit(confirmPosts)
	for term, last := range newest {
		requests.Go(func() error {
			through, err := c.confirm(ctx, &last, ack)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			f.through[term] = through
			return nil
		})
	}
	return requests.Wait()
}

// awaitConfirmation marks each of the group's appends as acknowledged or, if a takeover has dropped it,
// as not stored. After an error, some are still unconfirmed.
func (g *appendGroup) awaitConfirmation(ctx context.Context, c *Client, ack Ack) error {
	g.startConfirming(ctx, c, ack)
	f := g.confirmation
	stop := context.AfterFunc(ctx, f.cancel)
	<-f.done
	stop()
	for _, p := range g.appends {
		through, known := f.through[termOf(&p.result)]
		if !p.unconfirmed || !known {
			continue
		}
		p.unconfirmed = false
		if p.result.Last > through {
			p.result = Appended{}
		}
	}
	f.through = nil // it says nothing about appends that are sent again
	if f.interrupted && ctx.Err() == nil {
		g.confirmation = nil
		return g.awaitConfirmation(ctx, c, ack)
	}
	return f.err
}

// confirm returns the seq through which the appends of last's shard and term are acknowledged.
func (c *Client) confirm(ctx context.Context, last *Appended, ack Ack) (segment.Seq, error) {
	token := segment.Token{Epoch: last.Epoch, Term: last.Term, Seq: last.Last}
	q := &call{
		op: "confirm the appends to shard " + strconv.Itoa(int(last.Shard)), method: http.MethodPost,
		path: "/v1/streams/" + segmentOf(last.Stream) + "/confirm", query: url.Values{"token": {token.String()}},
		place: c.ownerPlace(last.Stream), direct: true, repeat: true,
	}
	if ack != AckDefault {
		q.query.Set("ack", string(ack))
	}
	a, err := c.do(ctx, q)
	if err != nil {
		return 0, err
	}
	var body struct{ Through *segment.Seq }
	if err := a.into(&body); err != nil {
		return 0, fmt.Errorf("%s: %w", q.op, err)
	}
	if body.Through == nil {
		return 0, fmt.Errorf("%s: %w: %s did not return a position: %.200q", q.op, ErrAnswer, a.server, a.body)
	}
	return *body.Through, nil
}
