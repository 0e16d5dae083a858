package chainread_test

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// follower collects what a follow of the stream delivers.
type follower struct {
	mu       sync.Mutex
	payloads []string
	err      error
	stop     func()
}

func (d *deployment) follow(s *broker.Session, r broker.Range) *follower {
	ctx, stop := context.WithCancel(d.T.Context())
	f := &follower{stop: stop}
	go func() {
		for row, err := range s.FollowRows(ctx, stream, r, func(broker.Start) {}) {
			f.mu.Lock()
			if f.err = err; err == nil {
				f.payloads = append(f.payloads, string(row.Payload))
			}
			f.mu.Unlock()
		}
	}()
	synctest.Wait()
	return f
}

func (f *follower) expect(t *testing.T, want string, kind error) {
	t.Helper()
	time.Sleep(3 * time.Second)
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Join(f.payloads, " "); got != want || !errors.Is(f.err, kind) {
		t.Errorf("got %q and %v, want %q and %v", got, f.err, want, kind)
	}
}

// appendElsewhere moves the shard's end, and returns its token.
func (d *deployment) appendElsewhere() segment.Token {
	result := sitetest.Must(d.writer.Log.Append(d.T.Context(), "other", []segment.Row{{Payload: []byte("x")}}, d.ack))(d.T)
	return result.Token(result.Last)
}

// ownerLink counts the follows that are open at the owner, and can refuse a token.
type ownerLink struct {
	http.RoundTripper
	open    atomic.Int64
	mu      sync.Mutex
	revoked string
	cancels []func()
}

func (l *ownerLink) RoundTrip(r *http.Request) (*http.Response, error) {
	if !r.URL.Query().Has("follow") {
		return l.RoundTripper.RoundTrip(r)
	}
	ctx, cancel := context.WithCancel(r.Context())
	l.mu.Lock()
	refuses := l.revoked != "" && strings.Contains(r.Header.Get("Authorization"), l.revoked)
	l.cancels = append(l.cancels, cancel)
	l.mu.Unlock()
	if refuses {
		return &http.Response{StatusCode: http.StatusUnauthorized, Body: http.NoBody}, nil
	}
	l.open.Add(1)
	context.AfterFunc(ctx, func() { l.open.Add(-1) })
	return l.RoundTripper.RoundTrip(r.WithContext(ctx))
}

// revoke also ends the open follows.
func (l *ownerLink) revoke(token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.revoked = token
	for _, cancel := range l.cancels {
		cancel()
	}
}

func (d *deployment) relay() (*broker.Broker, *ownerLink) {
	link := &ownerLink{RoundTripper: httpapi.InProcess{Handler: httpapi.Handler(httpapi.Deps{Broker: d.owner})}}
	return d.command(&httpapi.Remote{Transport: link}), link
}

func TestFollowersFromEveryStartEndAtOneRead(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		first := d.publish("a")
		time.Sleep(time.Minute)
		d.append("b")
		relay, link := d.relay()
		wants := map[*follower]string{}
		for _, c := range []struct {
			start broker.Range
			want  string
		}{
			{broker.Range{FromEnd: true}, "c"},
			{broker.Range{Since: time.Now().Add(-time.Second)}, "b c"},
			{broker.Range{FromEnd: true}, "c"},
			{broker.Range{}, "a b c"},
			{broker.Range{From: first.Next(), Resumed: true}, "b c"},
			{broker.Range{FromEnd: true, Tail: 2}, "a b c"},
		} {
			d.appendElsewhere()
			wants[d.follow(relay.As(broker.Caller{}), c.start)] = c.want
		}
		d.append("c")
		for f, want := range wants {
			f.expect(t, want, nil)
		}
		if n := link.open.Load(); n != 1 {
			t.Errorf("%d follows are open at the owner, want 1", n)
		}
	})
}

func TestFollowersFromTheEndOfAnIdleStreamShareARead(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		relay, link := d.relay()
		for range 10 {
			d.appendElsewhere()
			d.follow(relay.As(broker.Caller{}), broker.Range{FromEnd: true})
		}
		before := len(link.cancels)
		link.revoke("")
		time.Sleep(3 * time.Second)
		if open, began := link.open.Load(), len(link.cancels)-before; open != 1 || began != 1 {
			t.Errorf("after a broken connection, %d follows began at the owner and %d are open, want 1", began, open)
		}
	})
}

func TestFollowerAheadOfASharedReadMovesBackAfterATakeover(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		d.publish("a")
		reader := d.command(nil).As(broker.Caller{})
		behind := d.follow(reader, broker.Range{})
		d.appendElsewhere()
		lost := d.appendElsewhere()
		ahead := d.follow(reader, broker.Range{From: lost.Pos().Next(), Start: &lost})
		resumed := d.follow(reader, broker.Range{From: lost.Pos().Next(), Token: &lost})
		d.writer.Kill()
		d.startWriter()
		d.publish("b") // at a lost position
		behind.expect(t, "a b", nil)
		ahead.expect(t, "b", nil)
		resumed.expect(t, "", catalog.ErrForked)
	})
}

func TestSharedReadOutlivesTheTokenThatBeganIt(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		x.SegmentAge = time.Hour
		d := deploy(x, localtier.AckLocal)
		relay, link := d.relay()
		staying := d.follow(relay.As(broker.Caller{Token: "valid"}), broker.Range{})
		leaving := d.follow(relay.As(broker.Caller{Token: "revoked"}), broker.Range{})
		leaving.stop()
		synctest.Wait()
		link.revoke("revoked")
		d.append("a")
		staying.expect(t, "a", nil)
	})
}

func TestFollowerPassesTheExpiryOfOtherStreams(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		seen := d.publish("x")
		d.appendElsewhere()
		d.Must(d.writer.Log.Flush(t.Context()))
		d.expirePublished()
		rest := broker.Range{From: seen.Next(), Resumed: true}
		var followers []*follower
		for _, b := range []*broker.Broker{d.owner, d.queryingOwner(), d.command(nil)} {
			followers = append(followers, d.follow(b.As(broker.Caller{}), rest))
		}
		d.publish("a")
		for _, f := range followers {
			f.expect(t, "a", nil)
		}
	})
}

func TestFollowerWaitsHalfAMinuteForTheCatalog(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		var down atomic.Bool
		reader := sitetest.Must(broker.New(x.Node(&down), broker.RoleReader, broker.Options{}))(t)
		d.Must(reader.Refresh(t.Context()))
		f := d.follow(reader.As(broker.Caller{}), broker.Range{})
		down.Store(true)
		d.follow(reader.As(broker.Caller{}), broker.Range{}).expect(t, "", catalog.ErrUnavailable)
		d.publish("a")
		time.Sleep(20 * time.Second)
		down.Store(false)
		f.expect(t, "a", nil)
		down.Store(true)
		time.Sleep(30 * time.Second)
		f.expect(t, "a", catalog.ErrUnavailable)
	})
}

func TestShardFollowerEndsAfterDeletedRows(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		d.publish("x")
		d.delete()
		d.writer.Stop()
		x.Reshard(2)
		s := d.command(nil).As(broker.Caller{})
		follow := func(out feed.Sink) error {
			return s.FollowShard(t.Context(), broker.ShardRef{Epoch: 1}, broker.Range{}, out)
		}
		for row, err := range feed.Rows(follow, func(broker.Start) {}) {
			if !errors.Is(err, broker.ErrChainEnded) {
				t.Errorf("got %q and %v", row.Payload, err)
			}
		}
		if n := s.Stats().Polls; n != 1 {
			t.Errorf("%d polls, want 1", n)
		}
	})
}

func TestFollowerWaitsForAnEpochThatHasNotBegun(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		d.append("x x")
		future := broker.Range{From: segment.Pos{Epoch: 2, Seq: 1}}
		for _, b := range []*broker.Broker{d.owner, d.queryingOwner()} {
			d.follow(b.As(broker.Caller{}), future).expect(t, "", nil)
		}
	})
}

func TestSlowFollowerGetsNoRowThatWasErasedMeanwhile(t *testing.T) {
	for _, through := range []string{"owner", "relay"} {
		t.Run(through, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				d := deploy(x, localtier.AckLocal)
				d.append("a")
				b := d.owner
				if through == "relay" {
					b = d.queryingOwner()
				}
				next, stop := iter.Pull2(b.As(broker.Caller{}).FollowRows(t.Context(), stream, broker.Range{}, func(broker.Start) {}))
				defer stop()
				if _, err, _ := next(); err != nil {
					t.Fatal(err)
				}
				d.append("b")
				time.Sleep(time.Second)
				d.Erase(stream, d.publish("x").Seq)
				d.append("c")
				time.Sleep(5 * time.Second)
				for _, want := range []string{"b", "c"} {
					if row, err, _ := next(); string(row.Payload) != want {
						t.Fatalf("got %q and %v, want %q", row.Payload, err, want)
					}
				}
			})
		})
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// The catalog names a writer just before it serves a shard, so its request for the owner can reach itself.
func TestFollowerDoesNotRelayItsOwnRead(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		var serves atomic.Bool
		var b *broker.Broker
		top := x.Newest()
		toItself := transportFunc(func(r *http.Request) (*http.Response, error) {
			if !r.URL.Query().Has("follow") {
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
			}
			if !serves.Load() {
				return refused{}.RoundTrip(r)
			}
			b.Serve(d.writer.Log, top)
			return httpapi.InProcess{Handler: httpapi.Handler(httpapi.Deps{Broker: b})}.RoundTrip(r)
		})
		remote := &httpapi.Remote{Transport: toItself}
		b = sitetest.Must(broker.New(x.Node(nil), broker.RoleWriter, broker.Options{Remote: remote}))(t)
		b.Serve(nil, top)
		d.publish("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		time.AfterFunc(5*time.Second, func() { serves.Store(true) })
		time.AfterFunc(20*time.Second, func() { d.append("b") })
		// Only a follower over HTTP has the format of the forwarded one, and so shares its read.
		w := httptest.NewRecorder()
		target := "/v1/streams/" + url.PathEscape(stream) + "/rows?follow=true&limit=2"
		httpapi.Handler(httpapi.Deps{Broker: b, Remote: remote}).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, target, nil))
		if !strings.Contains(w.Body.String(), `"payload":"b"`) {
			t.Errorf("the follower got %s", w.Body)
		}
	})
}
