package cli

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

// reusedAddress is a deployment of two writers. The address of the stream's owner now leads to
// another deployment, whose stream of that name has the row "theirs".
type reusedAddress struct {
	stream       string
	entry, other string         // the URLs of the first writer and of the other deployment
	earlier      *client.Client // it has appended at the owner's address
}

func newReusedAddress(t *testing.T) *reusedAddress {
	t.Helper()
	var listening atomic.Pointer[url.URL]
	listen := func(address string) {
		u, err := url.Parse(address)
		stopOnError(t, err)
		listening.Store(u)
	}
	address := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(listening.Load()) }})
	t.Cleanup(address.Close)
	r, tier := &reusedAddress{stream: streamOf(4, 3), other: startUp(t, t.TempDir(), "--shards", "1").url}, shared(t)
	cli(t, "theirs\n", "append", r.stream, "--server", r.other).want(t, exitOK)
	listen(r.other)
	r.entry = startWriter(t, tier, t.TempDir(), "--shards", "0-1").url
	listen(startWriter(t, tier, t.TempDir(), "--shards", "2-3", "--advertise", address.URL).url)
	r.earlier = r.newClient(t)
	_, err := r.earlier.Append(t.Context(), r.stream, []segment.Row{{Payload: []byte("ours")}}, client.AppendOptions{Ack: client.AckShared})
	stopOnError(t, err)
	listen(r.other)
	return r
}

func (r *reusedAddress) newClient(t *testing.T) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{URL: r.entry})
	stopOnError(t, err)
	return c
}

func TestReusedAddressGetsNoRequests(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	rows := []segment.Row{{Payload: []byte("stray")}}
	appendWith := func(ctx context.Context, r *reusedAddress, c *client.Client) error {
		_, err := c.Append(ctx, r.stream, rows, client.AppendOptions{})
		return err
	}
	forward := func(ctx context.Context, r *reusedAddress, method, path, body string) error {
		req, err := http.NewRequestWithContext(ctx, method, r.entry+"/v1/streams/"+r.stream+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "text/plain")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		if resp.StatusCode != http.StatusOK {
			err = errors.New(resp.Status)
		}
		return errors.Join(err, resp.Body.Close())
	}
	for name, change := range map[string]func(context.Context, *testing.T, *reusedAddress) error{
		"a redirected append": func(ctx context.Context, t *testing.T, r *reusedAddress) error {
			return appendWith(ctx, r, r.newClient(t))
		},
		"an append at a remembered owner": func(ctx context.Context, _ *testing.T, r *reusedAddress) error {
			return appendWith(ctx, r, r.earlier)
		},
		"a forwarded append": func(ctx context.Context, _ *testing.T, r *reusedAddress) error {
			return forward(ctx, r, http.MethodPost, "/rows", "stray\n")
		},
		"a forwarded delete": func(ctx context.Context, _ *testing.T, r *reusedAddress) error {
			return forward(ctx, r, http.MethodDelete, "", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newReusedAddress(t)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second) // requests wait for a new owner
			defer cancel()
			if err := change(ctx, t, r); err == nil {
				t.Error("it succeeded")
			}
			cli(t, "", "cat", r.stream, "--server", r.other).wantRows(t, "theirs", false)
		})
	}
}

func TestReusedAddressServesNoRows(t *testing.T) {
	t.Parallel()
	r := newReusedAddress(t)
	for name, c := range map[string]*client.Client{"new": r.newClient(t), "earlier": r.earlier} {
		var got []string
		for row, err := range c.Rows(t.Context(), r.stream, client.ReadOptions{}) {
			stopOnError(t, err)
			got = append(got, string(row.Payload))
		}
		if strings.Join(got, " ") != "ours" {
			t.Errorf("the %s client read %q", name, got)
		}
	}
}
