package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/segment"
)

// pendingAppend is one stream's rows in a multi-stream request.
type pendingAppend struct {
	to        *Appender
	rows      []segment.Row
	index     int // among the appends of its sender
	result    Appended
	refusal   *Problem // of this append alone, in the last attempt
	uncertain bool     // an attempt may have stored the rows

	pooled      bool // its producer is from the pool
	later       bool // the attempt asks to be confirmed later
	unconfirmed bool // the result is not acknowledged yet

	// The fields below belong to a MultiAppender.
	shard         segment.Shard // as expected
	memory        int           // what keeping the append takes
	plannedSize   bodySize      // set where it is known, because measuring reads every payload
	firstOfStream bool
	oneTime       bool   // see chooseProducers
	producer      string // and sequence, of the last attempt
	sequence      uint64
}

// delivery sends appends to different streams in multi-stream requests, for a MultiAppender or a
// combiner. It retries them together, by the rules of a single append, and each shard's at their own pace.
//
// An append that it leaves with neither a result nor a refusal nor an error needs a single-stream
// request, with the same producer and sequence.
type delivery struct {
	client   *Client
	progress deliveryProgress
	// splitAfter, if set, limits an attempt that spans shards. Each shard's appends are then sent
	// again by themselves, so that a slow one holds up no other.
	splitAfter time.Duration
}

var errSplit = errors.New("a request to several shards is slow")

// deliveryProgress follows a delivery. Calls for different appends can be concurrent.
type deliveryProgress interface {
	// attempting returns those of the appends that are still to be sent.
	attempting(appends []*pendingAppend) []*pendingAppend
	// retrying reports why the appends need another attempt.
	retrying(appends []*pendingAppend, reason error)
	// ended is the last call for the appends. err is set if they failed together.
	ended(appends []*pendingAppend, err error)
}

// unobserved is the progress of a sender that waits for the whole delivery.
type unobserved struct{}

func (unobserved) attempting(appends []*pendingAppend) []*pendingAppend { return appends }
func (unobserved) retrying([]*pendingAppend, error)                     {}
func (unobserved) ended([]*pendingAppend, error)                        {}

// run delivers appends that have the same Ack and AtMostOnce. It returns an error that some of them share.
func (d delivery) run(ctx context.Context, appends []*pendingAppend) error {
	return d.resume(ctx, d.newJourney(appends), appends, nil)
}

func (d delivery) newJourney(appends []*pendingAppend) *journey {
	to := appends[0].to
	return d.client.newJourney(&call{
		op: opOf(appends), method: http.MethodPost, path: multiPath,
		place: d.client.ownerPlace(to.stream), direct: true, repeat: !to.options.AtMostOnce,
	})
}

// resume continues a journey whose last attempt ended in failure, or starts it if that is nil.
func (d delivery) resume(ctx context.Context, j *journey, appends []*pendingAppend, failure error) error {
	for {
		if err := d.awaitRetry(ctx, j, appends, failure); err != nil {
			return d.fail(ctx, appends, err)
		}
		if appends = d.progress.attempting(appends); len(appends) == 0 {
			return nil
		}
		if err := d.client.encodeAppends(j.q, appends); err != nil {
			return d.fail(ctx, appends, err)
		}
		var a *answer
		a, failure = d.try(ctx, j)
		if errors.Is(failure, errSplit) {
			markUncertain(appends)
			d.progress.retrying(appends, failure)
			return d.resumeEach(ctx, j.at, d.byShard(appends))
		}
		if failure != nil {
			continue
		}
		if err := d.client.recordResults(a, appends); err != nil {
			markUncertain(appends)
			return d.fail(ctx, appends, err)
		}
		d.client.reuseBody(j.q)
		shards := d.endDecided(appends)
		if len(shards) != 1 {
			return d.resumeEach(ctx, a.server, shards)
		}
		appends, failure, d.splitAfter = shards[0], shards[0][0].refusal, 0
		j.q.place = d.client.ownerPlace(appends[0].to.stream)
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
	if _, lost := errors.AsType[*lostError](err); lost && errors.Is(context.Cause(ctx), errSplit) {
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
	d.progress.retrying(appends, j.failed(failure))
	return j.pause(ctx, pause, failure)
}

// resumeEach gives each shard's appends a journey of their own, from the server of their last attempt.
func (d delivery) resumeEach(ctx context.Context, server string, shards [][]*pendingAppend) error {
	d.splitAfter = 0
	var running errgroup.Group
	for _, appends := range shards {
		j := d.newJourney(appends)
		j.at = server
		var failure error
		if refusal := appends[0].refusal; refusal != nil {
			failure = refusal
		}
		running.Go(func() error { return d.resume(ctx, j, appends, failure) })
	}
	return running.Wait()
}

// endDecided ends the appends that another attempt would not change, and returns the others by shard.
func (d delivery) endDecided(appends []*pendingAppend) [][]*pendingAppend {
	var again []*pendingAppend
	decided := make([]*pendingAppend, 0, len(appends))
	for _, p := range appends {
		if p.mayRetry() {
			again = append(again, p)
		} else {
			decided = append(decided, p)
		}
	}
	d.progress.ended(decided, nil)
	return d.byShard(again)
}

func (d delivery) byShard(appends []*pendingAppend) (shards [][]*pendingAppend) {
	position, count := map[segment.Shard]int{}, d.client.producers.shardCount()
	for _, p := range appends {
		shard := segment.ShardOf(p.to.stream, count)
		if _, ok := position[shard]; !ok {
			position[shard], shards = len(shards), append(shards, nil)
		}
		shards[position[shard]] = append(shards[position[shard]], p)
	}
	return shards
}

func (p *pendingAppend) mayRetry() bool {
	if p.refusal == nil || p.uncertain && p.to.options.AtMostOnce {
		return false
	}
	return p.refusal.Is(ErrUnavailable) || p.refusal.Is(ErrNotOwner)
}

// fail ends appends whose request has failed as a whole.
func (d delivery) fail(ctx context.Context, appends []*pendingAppend, err error) error {
	for _, p := range appends {
		p.refusal = nil
	}
	refusal, refused := errors.AsType[*Problem](err)
	if refused && ctx.Err() == nil && refusal.maySpareSingleAppends() {
		d.client.noteRefusedRoute(refusal)
		d.progress.ended(appends, nil)
		return nil
	}
	if refused && refusal.mayFollowWrite() {
		markUncertain(appends)
	}
	uncertain := false
	for _, p := range appends {
		uncertain = uncertain || p.uncertain
	}
	op := opOf(appends)
	d.progress.ended(appends, err)
	return callError(op, uncertain, err)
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
	return p.Status >= http.StatusInternalServerError && p.Status != http.StatusNotImplemented && !p.wroteNothing()
}

func markUncertain(appends []*pendingAppend) {
	for _, p := range appends {
		p.uncertain = true
	}
}

func opOf(appends []*pendingAppend) string {
	if len(appends) == 1 {
		return appendOp(appends[0].to.stream)
	}
	return fmt.Sprintf("append to %d streams", len(appends))
}
