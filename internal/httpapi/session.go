package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
)

// session returns the broker session of a request.
func (s *server) session(w http.ResponseWriter, r *http.Request) *broker.Session {
	if attempt, ok := w.(*localAttempt); ok {
		return attempt.session
	}
	return s.Broker.As(callerOf(w, r))
}

func callerOf(w http.ResponseWriter, r *http.Request) broker.Caller {
	c := broker.Caller{
		Token: access.Presented(r.Header["Authorization"]), RequestID: requestID(w),
		TraceParent: headerValue(r.Header, "Traceparent"), TraceState: headerValue(r.Header, "Tracestate"),
	}
	switch headerValue(r.Header, forwardHeader) {
	case forwardOff:
		c.Forwarding = broker.ForwardDeclined
	case forwardDone:
		c.Forwarding, c.OnBehalfOf = broker.ForwardDone, headerValue(r.Header, onBehalfHeader)
	}
	return c
}
