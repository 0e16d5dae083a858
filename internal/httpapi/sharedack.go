package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
)

// sharedRequestBytes is about what a waiting request costs apart from its body.
const sharedRequestBytes = 64 << 10

// sharedLimit admits appends that wait for the bucket. They take seconds on many shards and pile up
// during an outage, so they must leave requests and memory for those that do not wait.
type sharedLimit struct {
	requests chan struct{}
	maxBytes int64
	bytes    atomic.Int64 // of bodies
}

func newSharedLimit(bodyBytes int64) *sharedLimit {
	return &sharedLimit{requests: make(chan struct{}, max(MaxRequests, bodyBytes/sharedRequestBytes)), maxBytes: bodyBytes / 4 * 3}
}

// check ignores the caller's own bytes, so that the limit never rules out a large body.
func (l *sharedLimit) check(own int64) error {
	if others := l.bytes.Load() - own; others > l.maxBytes {
		return fmt.Errorf("%w: %d bytes of ack=shared appends are waiting for the bucket (the limit is %d bytes); retry later", broker.ErrBusy, others, l.maxBytes)
	}
	return nil
}

// acksShared reports whether an append waits for the bucket.
func (s *server) acksShared(r *http.Request) bool {
	var ack localtier.Ack
	if r.URL.Path == logsPattern {
		ack = s.LogsAck
	} else if r.URL.RawQuery != "" {
		ack = localtier.Ack(r.URL.Query().Get("ack"))
	}
	return cmp.Or(ack, s.Ack) == localtier.AckShared
}

// appends is unary for the routes that append.
func (s *server) appends(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		places := s.places.unary
		if s.acksShared(r) {
			places = s.Bodies.shared.requests
		}
		serveUnary(places, next, w, r)
	})
}
