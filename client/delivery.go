package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// delivery sends a request's appends to the multi-stream route. It retries them together, by the rules
// of a single append, and each shard's at their own pace. They all have the same Ack and AtMostOnce.
type delivery struct {
	client  *Client
	request *request
	// splitAfter, if set, limits an attempt that spans shards. Each shard's appends are then sent
	// again by themselves, so that a slow one holds up no other.
	splitAfter time.Duration
}

var errSplit = errors.New("a request to several shards is slow")

// deliver returns once each of the appends is decided, has failed or is abandoned.
func (r *request) deliver(appends []*pendingAppend) {
	d := delivery{client: r.queue.client, request: r}
	if r.key.server != "" {
		d.splitAfter = splitTime
	}
	d.resume(r.ctx, d.newJourney(appends), appends, nil)
}

func (d delivery) newJourney(appends []*pendingAppend) *journey {
	return d.client.newJourney(&call{
		op: opOf(appends), method: http.MethodPost, path: multiPath,
		place: d.client.ownerPlace(appends[0].stream), direct: true, repeat: !appends[0].options.AtMostOnce,
	})
}

// resume continues a journey whose last attempt ended in failure, or starts it if that is nil.
func (d delivery) resume(ctx context.Context, j *journey, appends []*pendingAppend, failure error) {
	for {
		if err := d.awaitRetry(ctx, j, appends, failure); err != nil {
			d.fail(ctx, appends, err)
			return
		}
		if appends = d.request.attempting(appends); len(appends) == 0 {
			return
		}
		if err := d.client.encodeAppends(j.q, appends); err != nil {
			d.fail(ctx, appends, err)
			return
		}
		var a *answer
		a, failure = d.try(ctx, j)
		if errors.Is(failure, errSplit) {
			markUncertain(appends)
			d.request.retrying(appends, failure)
			d.resumeEach(ctx, j.at, byShard(appends, d.client.shards.reportedOrOne()))
			return
		}
		if failure != nil {
			continue
		}
		if err := d.client.recordResults(a, appends); err != nil {
			markUncertain(appends)
			d.fail(ctx, appends, err)
			return
		}
		d.client.reuseBody(j.q)
		shards := d.splitDecided(appends)
		if len(shards) != 1 {
			d.resumeEach(ctx, a.server, shards)
			return
		}
		appends = shards[0]
		failure = appends[0].refusal
		d.splitAfter = 0
		j.q.place = d.client.ownerPlace(appends[0].stream)
	}
}

func (d delivery) try(ctx context.Context, j *journey) (*answer, error) {
	defer j.q.loan.end()
	if d.splitAfter == 0 {
		return j.try(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, d.splitAfter, errSplit)
	defer cancel()
	a, err := j.try(ctx)
	_, responseLost := errors.AsType[*lostError](err)
	tookTooLong := errors.Is(context.Cause(ctx), errSplit)
	if responseLost && tookTooLong {
		return nil, errSplit
	}
	return a, err
}

// awaitRetry returns nil when the next attempt is due.
func (d delivery) awaitRetry(ctx context.Context, j *journey, appends []*pendingAppend, failure error) error {
	if failure == nil {
		return nil
	}
	pause, err := j.planRetry(ctx, failure)
	if j.lost != nil {
		markUncertain(appends)
	}
	if err != nil {
		return err
	}
	d.request.retrying(appends, j.failed(failure))
	return j.pause(ctx, pause, failure)
}

// resumeEach gives each shard's appends a journey of their own, from the server of their last attempt.
func (d delivery) resumeEach(ctx context.Context, server string, shards [][]*pendingAppend) {
	d.splitAfter = 0
	var running sync.WaitGroup
	for _, appends := range shards {
		j := d.newJourney(appends)
		j.at = server
		var failure error
		if refusal := appends[0].refusal; refusal != nil {
			failure = refusal
		}
		running.Go(func() { d.resume(ctx, j, appends, failure) })
	}
	running.Wait()
}

// splitDecided finishes the appends that another attempt would not change, and returns the others by shard.
func (d delivery) splitDecided(appends []*pendingAppend) [][]*pendingAppend {
	var again []*pendingAppend
	decided := make([]*pendingAppend, 0, len(appends))
	for _, p := range appends {
		if p.mayRetry() {
			again = append(again, p)
		} else {
			decided = append(decided, p)
		}
	}
	d.request.finishDecided(decided)
	return byShard(again, d.client.shards.reportedOrOne())
}

func (p *pendingAppend) mayRetry() bool {
	if p.refusal == nil {
		return false
	}
	if mayStoreTwice := p.uncertain && p.options.AtMostOnce; mayStoreTwice {
		return false
	}
	return p.refusal.Is(ErrUnavailable) || p.refusal.Is(ErrNotOwner)
}

// fail handles the failure of a whole request.
func (d delivery) fail(ctx context.Context, appends []*pendingAppend, err error) {
	for _, p := range appends {
		p.refusal = nil
	}
	refusal, refused := errors.AsType[*Problem](err)
	if !refused {
		d.request.fail(appends, err)
		return
	}
	if stillWanted := ctx.Err() == nil; stillWanted && refusal.maySpareSingleAppends() {
		d.client.noteRefusedRoute(refusal)
		d.request.finishDecided(appends)
		return
	}
	if refusal.mayFollowWrite() {
		markUncertain(appends)
	}
	d.request.fail(appends, err)
}

// maySpareSingleAppends reports whether a multi-stream request may have been refused for one of its
// appends, or by a proxy for its size or path.
func (p *Problem) maySpareSingleAppends() bool {
	switch p.Status {
	case http.StatusUnauthorized, http.StatusMisdirectedRequest, http.StatusTooManyRequests:
		return false
	}
	return p.Status < http.StatusInternalServerError
}

func (p *Problem) mayFollowWrite() bool {
	serverFailed := p.Status >= http.StatusInternalServerError && p.Status != http.StatusNotImplemented
	return serverFailed && !p.wroteNothing()
}

func markUncertain(appends []*pendingAppend) {
	for _, p := range appends {
		p.uncertain = true
	}
}

func opOf(appends []*pendingAppend) string {
	if len(appends) == 1 {
		return appendOp(appends[0].stream)
	}
	return fmt.Sprintf("append to %d streams", len(appends))
}
