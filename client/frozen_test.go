package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var frozen = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
	<-r.Context().Done()
	panic(http.ErrAbortHandler)
})

// underMinimum is a live automatic writer under a minimum acknowledgement.
func underMinimum(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(failoverHeader, "true")
		if r.URL.Path != "/healthz" {
			next.ServeHTTP(w, r)
		}
	})
}

// withTwoWriters gives a test five seconds of virtual time.
func withTwoWriters(t *testing.T, test func(context.Context, *testing.T, *hosts, *Client)) {
	synctest.Test(t, func(t *testing.T) {
		n := &hosts{}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		test(ctx, t, n, n.client(t, Config{URL: "http://a,http://b"}))
	})
}

func TestAppendLeavesOnlyAFrozenWriter(t *testing.T) {
	stores := http.HandlerFunc(newFakeDeployment(t, 1).serve)
	forwards := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(forwardHeader, "true")
		if r.Header.Get(forwardHeader) == "false" {
			notOwner("http://a").ServeHTTP(w, r)
			return
		}
		stores.ServeHTTP(w, r)
	})
	for name, tc := range map[string]struct {
		a, b    http.Handler
		options AppendOptions
		want    error
	}{
		"moved":         {a: frozen, b: underMinimum(stores)},
		"about to move": {a: frozen, b: underMinimum(forwards)},
		"slow":          {a: underMinimum(frozen), b: underMinimum(stores), want: ErrUnknown},
		"no minimum":    {a: frozen, b: stores, want: ErrUnknown},
		"at most once":  {a: frozen, b: underMinimum(stores), options: AppendOptions{AtMostOnce: true}},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoWriters(t, func(ctx context.Context, t *testing.T, n *hosts, c *Client) {
				n.set("a", tc.a)
				n.set("b", tc.b)
				const streams = 20
				var appends sync.WaitGroup
				for i := range streams {
					appends.Go(func() {
						if _, err := c.Append(ctx, strconv.Itoa(i), rowsOf("x", "y"), tc.options); !errors.Is(err, tc.want) {
							t.Errorf("got %v, want %v", err, tc.want)
						}
					})
				}
				appends.Wait()
				probes := 0
				for _, r := range n.requests() {
					if r.URL.Path == "/healthz" {
						probes++
					}
				}
				if probes > 5 {
					t.Errorf("%d probes, want at most one per second", probes)
				}
				if tc.want != nil {
					return
				}
				if asked, err := appendOne(t, n, c, "new"); err != nil || len(asked) != 1 {
					t.Errorf("the next append went to %v: %v", asked, err)
				}
			})
		})
	}
}

// lateContext has reached its deadline, but has not been cancelled yet.
type lateContext struct{ context.Context }

func (lateContext) Deadline() (time.Time, bool) { return time.Now(), true }

func TestAnExpiredRequestSendsNoProbe(t *testing.T) {
	withTwoWriters(t, func(ctx context.Context, t *testing.T, n *hosts, c *Client) {
		n.set("a", ok())
		if c.isFrozen(lateContext{ctx}, "http://a") || len(n.requests()) > 0 {
			t.Errorf("sent %d probes, want none", len(n.requests()))
		}
	})
}

func TestFollowLeavesAFrozenWriter(t *testing.T) {
	withTwoWriters(t, func(ctx context.Context, t *testing.T, n *hosts, c *Client) {
		n.set("a", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n.set("a", frozen)
			w.Header().Set(failoverHeader, "true")
			_, _ = io.WriteString(w, `{"stream":"s","epoch":1,"seq":1}`+"\n")
			frozen(w, r)
		}))
		n.set("b", underMinimum(answering(http.StatusOK, nil, `{"stream":"s","epoch":1,"seq":2}`+"\n")))
		for _, err := range c.Rows(ctx, "s", ReadOptions{Follow: true, Limit: 2}) {
			if err != nil {
				t.Error(err)
			}
		}
	})
}

func TestFlushLeavesAFrozenWriterUnlessItHasLocalRows(t *testing.T) {
	for survives, writer := range map[bool]http.Handler{true: underMinimum(ok()), false: ok()} {
		withTwoWriters(t, func(ctx context.Context, t *testing.T, n *hosts, c *Client) {
			n.set("a", writer)
			n.set("b", underMinimum(ok()))
			if _, err := appendOne(t, n, c, "s"); err != nil {
				t.Fatal(err)
			}
			n.set("a", frozen)
			if err := c.Flush(ctx); (err == nil) != survives {
				t.Errorf("acknowledged under a minimum: %t; flush: %v", survives, err)
			}
		})
	}
}

func TestDeleteIsSentOnceAndNotToAFrozenWriter(t *testing.T) {
	deleted := answering(http.StatusOK, nil, "{}")
	for name, tc := range map[string]struct {
		b           http.Handler
		freezesLate bool
		want        error
	}{
		"under a minimum": {b: underMinimum(deleted)},
		"no minimum":      {b: deleted},
		"after the probe": {b: underMinimum(deleted), freezesLate: true, want: ErrUnknown},
	} {
		withTwoWriters(t, func(ctx context.Context, t *testing.T, n *hosts, c *Client) {
			n.set("a", frozen)
			if tc.freezesLate {
				n.set("a", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { n.set("a", frozen) }))
			}
			n.set("b", tc.b)
			_, err := c.Delete(ctx, "s")
			sent := 0
			for _, r := range n.requests() {
				if r.Method == http.MethodDelete {
					sent++
				}
			}
			if !errors.Is(err, tc.want) || sent != 1 {
				t.Errorf("%s: got %v after %d deletes, want %v after one", name, err, sent, tc.want)
			}
		})
	}
}
