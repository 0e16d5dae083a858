package httpapi

import (
	"cmp"
	"net"
	"net/http"
	"net/url"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
)

// LocalUserHeader has the percent-encoded account of a command that has opened the catalog, and passes a change to a writer.
const LocalUserHeader = "Strandline-Local-User"

// clientHeader has broker.Caller.Address in a request that a writer forwards.
const clientHeader = "Strandline-Client-Address"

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
	c.LocalUser, _ = url.PathUnescape(headerValue(r.Header, LocalUserHeader)) // an invalid name is left out
	// A request from this process has no address.
	c.Address, _, _ = net.SplitHostPort(r.RemoteAddr)
	switch headerValue(r.Header, forwardHeader) {
	case forwardOff:
		c.Forwarding = broker.ForwardDeclined
	case forwardDone:
		c.Forwarding, c.OnBehalfOf = broker.ForwardDone, headerValue(r.Header, onBehalfHeader)
		c.Address = cmp.Or(headerValue(r.Header, clientHeader), c.Address)
	}
	return c
}
