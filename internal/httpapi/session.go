package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/internal/access"
	"github.com/strandline/strandline/internal/broker"
)

// session returns the broker session of a request.
func (s *server) session(w http.ResponseWriter, r *http.Request) *broker.Session {
	if f, ok := r.Context().Value(forwardingKey{}).(*forwarding); ok {
		return f.session
	}
	return s.Broker.As(callerOf(w, r))
}

func callerOf(w http.ResponseWriter, r *http.Request) broker.Caller {
	c := broker.Caller{
		Token: access.Presented(r.Header.Values("Authorization")), RequestID: requestID(w),
		TraceParent: r.Header.Get("Traceparent"), TraceState: r.Header.Get("Tracestate"),
	}
	switch r.Header.Get(forwardHeader) {
	case forwardOff:
		c.Forwarding = broker.ForwardDeclined
	case forwardDone:
		c.Forwarding = broker.ForwardDone
	}
	return c
}
