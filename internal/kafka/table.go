package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
)

// call is one request in flight. Handlers are its methods.
type call struct {
	// session is new for each request. It never forwards.
	session    *broker.Session
	clientID   string
	clientHost string // the IP address
}

// api is a request that the listener serves and advertises.
type api struct {
	key        kmsg.Key
	minVersion int16
	maxVersion int16
	handle     func(*call, context.Context, kmsg.Request) kmsg.Response
}

// serve declares a request. Its handler always returns a response, with any error as a code in it
// (see errorCode), and need not set the version. It may block: ctx ends when the connection closes,
// or with the cause broker.ErrStopping when shutdown begins, and the response is then still sent.
// Byte slices in the request belong to the handler, and keep the whole request in memory.
func serve[Req kmsg.Request, Resp kmsg.Response](minVersion, maxVersion int16, handle func(*call, context.Context, Req) Resp) api {
	var req Req
	return api{kmsg.Key(req.Key()), minVersion, maxVersion, func(c *call, ctx context.Context, r kmsg.Request) kmsg.Response {
		return handle(c, ctx, r.(Req)) //nolint:errcheck // decoded by this key
	}}
}
