package direct

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
)

// epochPoll is how soon a command that waits for rows notices a reshard.
const epochPoll = time.Second

// Read runs f with a client of this process, which serves it like a writer without a shard: the broker
// gets unpublished rows from their owners, and forwards the requests of a stream's cursor.
func (r *Router) Read(ctx context.Context, f func(*client.Client) error) error {
	remote, queriesOwners := r.Session.Options().Remote.(*httpapi.Remote)
	transport := r.local()
	if queriesOwners {
		if _, err := r.Caller(); err != nil {
			return err
		}
		routes := httpapi.Handler(httpapi.Deps{Broker: r.Session.Broker, Remote: remote})
		transport = forwarding{here: httpapi.InProcess{Handler: routes}, router: r}
		defer r.watchEpoch(ctx)()
	}
	c, err := r.newClient(localURL, transport, r.Patience)
	if err != nil {
		return err
	}
	return r.ExplainIncomplete(f(c))
}

// forwarding lets this process forward requests, which a client declines by default. The client
// goes to a writer itself only if it is referred there, as for a Kafka offset that is not uploaded.
type forwarding struct {
	here   http.RoundTripper
	router *Router
}

func (t forwarding) RoundTrip(req *http.Request) (*http.Response, error) {
	if addressOf(req.URL) != localURL {
		return toWriters{router: t.router}.RoundTrip(req)
	}
	req = req.Clone(req.Context())
	req.Header.Del("Strandline-Forward")
	if !selectsManyStreams(req.URL) || req.URL.Query().Get("published") == "true" {
		return t.here.RoundTrip(req)
	}
	writer := t.router.LimitingWriter(req.Context())
	if writer == "" {
		return t.here.RoundTrip(req)
	}
	var err error
	if req.URL, err = url.Parse(writer + req.URL.RequestURI()); err != nil {
		return nil, err
	}
	req.Host = ""
	return toWriters{router: t.router, servesAll: true}.RoundTrip(req)
}

// LimitingWriter returns Writer if that limits the token to some streams, and otherwise "". It must serve the whole of
// a request for many streams: this process would add the published rows of other streams, without their newer ones.
func (r *Router) LimitingWriter(ctx context.Context) string {
	if cfg, err := r.Caller(); err != nil || cfg.Token == nil {
		return ""
	}
	address, limited, err := r.Writer(ctx, "")
	if err != nil || !limited { // the request meets the failure itself
		return ""
	}
	return address
}

// watchEpoch keeps the broker in the newest epoch.
func (r *Router) watchEpoch(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		wakeup.Poll{Every: epochPoll}.Repeat(ctx, func() {
			_ = r.Session.Refresh(ctx) // the read reports a catalog failure itself
		})
	})
	return func() { cancel(); watcher.Wait() }
}

// Writer returns the address of a running writer that accepts the token, or "". It is the owner of the
// stream, or of any shard if that is empty. Unless PreferOwner is set, it must be one that may have local rows.
func (r *Router) Writer(ctx context.Context, stream string) (address string, limited bool, err error) {
	if _, err := r.Caller(); err != nil {
		return "", false, err
	}
	var origins []broker.Origin
	if stream != "" {
		origins = append(origins, r.Session.RecordedOrigin(ctx, stream))
	} else if origins, err = r.Session.Incomplete(ctx); err != nil {
		return "", false, err
	}
	tried := map[string]bool{"": true}
	for _, o := range origins {
		address := strings.TrimSuffix(o.Owner, "/")
		wanted := r.PreferOwner || !o.Complete()
		if !wanted || !o.Leased || tried[address] {
			continue
		}
		tried[address] = true
		if limited, err := r.probeForRead(ctx, address); err == nil {
			return address, limited, nil
		}
	}
	return "", false, nil
}

// AtWriter runs f at Writer, and otherwise in this process. It is for lags, offsets and the members
// of groups, which a broker does not request from other writers. f may run twice.
func (r *Router) AtWriter(ctx context.Context, stream string, f func(*client.Client) error) error {
	address, _, err := r.Writer(ctx, stream)
	if err != nil {
		return err
	}
	if address == "" {
		return r.Read(ctx, f)
	}
	const noRetry = -1
	c, err := r.newClient(address, toWriters{router: r, servesAll: true}, noRetry)
	if err != nil {
		return err
	}
	if err := f(c); !errors.Is(err, client.ErrUnreachable) {
		return err
	}
	return r.Read(ctx, f)
}
