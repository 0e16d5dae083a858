package httpapi

import (
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/localtier"
)

// sharedRequestBytes is about what a waiting request costs apart from its body.
const sharedRequestBytes = 64 << 10

// sharedLimit admits appends that wait for the bucket. They take seconds on many shards and pile up
// during an outage, so they must leave requests and memory for those that do not wait.
type sharedLimit struct {
	requests *memlimit.Pool
	maxBytes int64
	bytes    *atomic.Int64 // of the bodies at both levels
}

// newSharedLimits returns the limits of ack=shared and ack=mirrored. A mirrored append waits for the
// bucket when it falls back. It has a higher limit, because it can continue through a bucket outage.
func newSharedLimits(bodyBytes int64) (shared, mirrored *sharedLimit) {
	requests, bytes := max(MaxRequests, bodyBytes/sharedRequestBytes), new(atomic.Int64)
	return &sharedLimit{requestSlots(requests), bodyBytes / 4 * 3, bytes}, &sharedLimit{requestSlots(requests), bodyBytes / 8 * 7, bytes}
}

// check decides whether a request may grow to total bytes. It ignores the request's own bytes, so that
// the limit never rules out a large body, and admits a caller that has little part in the backlog.
func (l *sharedLimit) check(r *room, total int64) error {
	others := l.bytes.Load() - r.held
	if others <= l.maxBytes || r.of.Light(r.by, r.held, total-r.held) {
		return nil
	}
	r.by.CountRefusal(access.Memory)
	return fmt.Errorf("%w: %d bytes of shared and mirrored appends are waiting for the bucket or the catalog (the limit is %d bytes); retry later", broker.ErrBusy, others, l.maxBytes)
}

// ackOf returns the level at which this writer would acknowledge an append.
func (s *server) ackOf(r *http.Request) (ack localtier.Ack) {
	if r.URL.Path == logsPattern {
		ack = s.LogsAck
	} else if r.URL.RawQuery != "" {
		ack = localtier.Ack(queryValue(r.URL.RawQuery, "ack"))
	}
	if s.EffectiveAck != nil {
		return s.EffectiveAck(ack)
	}
	return ack
}

// limitOf returns nil for an append that never waits for the bucket.
func (b *Bodies) limitOf(ack localtier.Ack) *sharedLimit {
	switch ack {
	case localtier.AckShared:
		return b.shared
	case localtier.AckMirrored:
		return b.mirrored
	}
	return nil
}

// appendForwards returns the limit of forwarded appends at a level.
func (p *places) appendForwards(ack localtier.Ack) *memlimit.Pool {
	switch ack {
	case localtier.AckShared:
		return p.sharedForwards
	case localtier.AckMirrored:
		return p.mirroredForwards
	}
	return p.forwards
}

// appends is unary for the routes that append.
func (s *server) appends(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := checkAppendRate(w, r); err != nil {
			s.fail(w, r, err)
			return
		}
		places := s.places.unary
		if limit := s.Bodies.limitOf(s.ackOf(r)); limit != nil {
			places = limit.requests
		}
		serveUnary(places, next, w, r)
	})
}
