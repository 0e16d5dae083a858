package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// maxHops bounds how often one round is sent on from owner to owner.
const maxHops = 8

// journey is one call's way from server to server.
//
//	at ── no answer ──────────> the next configured URL ── all asked ──> wait, a new round
//	   ── 421, owner known ──-> the owner, at once
//	   ── 421, owner unknown ─> the next configured URL
//	   ── 503 ───────────────-> the same, when it said, until the context ends; another, with
//	                            patience, if it will not have the shard much longer (moving)
//	   ── 503 rolled-back ────> for a read: the next configured URL, then the caller's
//	   ── anything else ─────-> the caller's
//
// Rounds end with the client's patience.
type journey struct {
	*Client
	q     *call
	at    string   // the server asked now
	asked []string // in this round
	hops  int      // in this round
	began time.Time
	wait  backoff
	lost  error // an attempt that was sent and has no answer

	redirected bool // the last 421 came from the first server that responded, so it is no loop
	forwarded  bool // viaServer restarted the round
}

// do makes a call: its answer is no refusal.
func (c *Client) do(ctx context.Context, q *call) (*answer, error) {
	defer q.loan.end()
	for j := c.newJourney(q); ; {
		a, failure := j.try(ctx)
		if failure == nil {
			c.remember(q.place, j.at)
			return a, nil
		}
		pause, err := j.planRetry(ctx, failure)
		if err != nil {
			return nil, j.named(err)
		}
		if err := j.pause(ctx, pause, failure); err != nil {
			return nil, j.named(err)
		}
	}
}

func (c *Client) newJourney(q *call) *journey {
	j := &journey{Client: c, q: q}
	j.round()
	return j
}

// try makes one attempt. A refusal is a *Problem.
func (j *journey) try(ctx context.Context) (*answer, error) {
	a, err := j.attempt(ctx, j.q, j.at)
	if err != nil {
		return nil, err
	}
	hasResults := a.status == http.StatusMultiStatus && j.q.path == multiPath
	if a.status != http.StatusOK && !hasResults {
		return nil, problemOf(j.at, a.status, a.header, a.body)
	}
	a.uncertain = j.lost != nil
	return a, nil
}

// planRetry chooses the next server and returns the pause before it, or the error that ends the call.
func (j *journey) planRetry(ctx context.Context, failure error) (time.Duration, error) {
	j.log.Debug("attempt failed", "op", j.q.op, "server", j.at, "err", failure)
	if ctx.Err() != nil {
		return 0, j.ended(ctx, failure)
	}
	pause, on := j.judge(refusalIn(failure), failure)
	if !on {
		return 0, j.failed(failure)
	}
	return pause, nil
}

// refusalIn returns the server's refusal of an attempt, or nil. A Problem that the transport or
// Config.Token has wrapped is none, and must not be retried without limit.
func refusalIn(failure error) *Problem {
	p, _ := failure.(*Problem) //nolint:errorlint // only an unwrapped one came from this attempt's server
	return p
}

// pause returns the error that ends the call if ctx ends first.
func (j *journey) pause(ctx context.Context, d time.Duration, failure error) error {
	if d > 0 {
		j.tell(j.q, failure)
	}
	if wakeup.Sleep(ctx, d) != nil || ctx.Err() != nil {
		return j.ended(ctx, failure)
	}
	return nil
}

// tell says, once a call, why it waits.
func (c *Client) tell(q *call, err error) {
	if c.cfg.OnRetry != nil && !q.told && err != nil { // a follow also resumes after a response that ended cleanly
		q.told = true
		c.cfg.OnRetry(q.op, err)
	}
}

// round begins where the place was served last, else at the first URL.
func (j *journey) round() {
	j.asked, j.hops = j.asked[:0], 0
	if j.at = j.ownerOf(j.q.place); j.at == "" {
		j.at = j.firstURL()
	}
}

// judge says whether to go on, after which pause; j.at is then where.
func (j *journey) judge(p *Problem, err error) (time.Duration, bool) {
	if p == nil {
		return j.unanswered(err)
	}
	switch p.Status {
	case http.StatusMisdirectedRequest:
		return j.sentOn(p)
	case http.StatusServiceUnavailable, http.StatusTooManyRequests, http.StatusInsufficientStorage: // the last: until there is room
		return j.refused(p)
	case http.StatusBadGateway, http.StatusGatewayTimeout: // a proxy's word: the server may have it
		return j.unanswered(&lostError{sent: true, err: p})
	case http.StatusNotImplemented: // a reader, asked to append
		j.forgetPlace(j.q.place)
		if j.cfg.WaitForServer {
			return j.elsewhere()
		}
		return 0, j.another()
	case http.StatusUnsupportedMediaType:
		return 0, j.unpacked(p)
	}
	return 0, false
}

// unanswered: nobody there, or the answer is lost.
func (j *journey) unanswered(err error) (time.Duration, bool) {
	var lost *lostError
	advertised := !slices.Contains(j.urls, j.at)
	if !errors.As(err, &lost) { // refused on this side
		return 0, advertised && j.viaServer()
	}
	if lost.sent && !j.q.repeat {
		j.lost = lost
		return 0, false
	}
	if lost.sent {
		j.lost = lost
	}
	j.forgetServer(j.at)
	if advertised && j.viaServer() {
		return 0, true
	}
	return j.elsewhere()
}

// sentOn: the server says who owns the place.
func (j *journey) sentOn(p *Problem) (time.Duration, bool) {
	j.forgetPlace(j.q.place)
	j.redirected = j.hops == 0
	owner, err := "", error(nil)
	if p.Owner != "" {
		if owner, err = trusted(p.Owner, j.at); err != nil {
			p.Detail += ": " + err.Error()
			return 0, j.viaServer()
		}
	}
	if j.wasFrozen(owner) && j.viaServer() {
		return 0, true // a writer holds the request until the shard has moved
	}
	// An owner that was asked in this round sent us here: the shard is between two.
	if owner == "" || owner == j.at || slices.Contains(j.asked, owner) || j.hops >= maxHops {
		return j.elsewhere()
	}
	j.asked = append(j.asked, j.at)
	j.at = owner
	j.hops++
	return 0, true
}

// elsewhere is the next URL, or a new round after a pause.
func (j *journey) elsewhere() (time.Duration, bool) {
	if j.another() {
		return 0, true
	}
	// A server that never responded may still have stored the rows, and only a retry can tell.
	unresolved := j.lost != nil && j.q.direct && j.q.method == http.MethodPost
	if !j.patient() || !j.reached.Load() && !j.cfg.WaitForServer && !unresolved {
		return 0, false
	}
	j.round()
	if j.redirected && time.Since(j.began) < failoverTime {
		// A server responds, and will probably name a new owner in a moment.
		return j.wait.nextWithin(failoverWait), true
	}
	return j.wait.next(), true
}

// patient begins the client's patience, or says whether it lasts.
func (j *journey) patient() bool {
	if j.began.IsZero() {
		j.began = time.Now()
	}
	return j.cfg.Patience >= 0 && time.Since(j.began) < j.cfg.Patience
}

// another goes to a URL that was not asked in this round, if there is one.
func (j *journey) another() bool {
	j.asked = append(j.asked, j.at)
	for _, u := range j.urls {
		if !slices.Contains(j.asked, u) {
			j.at = u
			return true
		}
	}
	return false
}

// wroteNothing reports the refusals that come before anything is written. Others may come after:
// an append that waits for the bucket is on the disk already.
func (p *Problem) wroteNothing() bool {
	return p.NotApplied || slices.Contains([]string{"busy", "backpressure", "disk-full", "epoch-over"}, p.Code)
}

// moving are the refusals of a server that will not have the shard much longer, or not
// before somebody sees to it: they take patience as a silence does.
var moving = []string{"fenced", "closing", "halted", "poisoned", "lease-lost", "chain-closed"}

// refused: come back later. A server that will take the rows answers, so patience begins anew.
// What was taken in part is the caller's: all of it again would be there twice.
func (j *journey) refused(p *Problem) (time.Duration, bool) {
	if p.Durable != nil || p.Code == codeStoreDenied {
		return 0, false
	}
	if !j.q.repeat && !p.wroteNothing() {
		j.lost = p
		return 0, false
	}
	// A stale catalog needs an operator, so a read reports it instead of appearing to be idle.
	if p.Code == "rolled-back" && (j.q.streams || j.q.method == http.MethodGet) {
		j.forgetPlace(j.q.place)
		return 0, j.another()
	}
	if !p.wroteNothing() {
		j.lost = p
	}
	pause := asked(p.RetryAfter)
	if p.RetryAfter == 0 {
		pause = j.wait.next()
	}
	if slices.Contains(moving, p.Code) {
		j.forgetPlace(j.q.place)
		j.after(j.at)
		return pause, j.patient()
	}
	j.began = time.Time{}
	j.asked, j.hops = j.asked[:0], 0
	return pause, true
}

// after begins a round at the URL behind one, so that a server that stays refused does not
// hide the others.
func (j *journey) after(server string) {
	j.asked, j.hops = j.asked[:0], 0
	j.at = j.urls[(slices.Index(j.urls, server)+1)%len(j.urls)]
}

// unpacked sends a refused encoding's body as it is, from now on all of them.
func (j *journey) unpacked(p *Problem) bool {
	if j.q.plain == nil || p.Code != "unsupported-encoding" {
		return false
	}
	body, err := j.q.plain()
	if err != nil {
		return false
	}
	j.plain.Store(true)
	j.q.body, j.q.plain = body, nil
	j.q.header.Del("Content-Encoding")
	return true
}

// failed is the end of a call: what was said last, and whether something may have been done.
func (j *journey) failed(err error) error {
	var p *Problem
	var lost *lostError
	if errors.As(err, &lost) {
		err = lost.err
		if !errors.As(err, &p) {
			err = fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
	}
	return err
}

// ended is a call that its context ended.
func (j *journey) ended(ctx context.Context, last error) error {
	var lost *lostError
	if errors.As(last, &lost) && lost.sent {
		j.lost = lost
	}
	cause := context.Cause(ctx)
	if errors.Is(last, cause) {
		return last
	}
	return fmt.Errorf("%w: %w", cause, last)
}

// named adds what was being done, and that it may have been.
func (j *journey) named(err error) error {
	return callError(j.q.op, j.lost != nil && j.q.method != http.MethodGet && !j.q.readOnly, err)
}

// callError names the call that failed. uncertain means that it may have been carried out.
func callError(op string, uncertain bool, err error) error {
	if uncertain {
		return fmt.Errorf("%s: %w: it may have been applied: %w", op, ErrUnknown, err)
	}
	return fmt.Errorf("%s: %w", op, err)
}

// withUnknown makes an error match ErrUnknown if an earlier request may have been carried out.
func withUnknown(err error, uncertain bool) error {
	if uncertain && !errors.Is(err, ErrUnknown) {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return err
}
