package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func (s *site) puts() int64 { return s.stores[0].Counters().Requests[objstore.OpPut] }

// crash stops a peer as a kill would, and ends its lease.
func (p *peer) crash(shard segment.Shard) {
	p.Close()
	st := p.writer.Status()[0]
	p.site.must(p.site.cat.ReleaseChain(p.site.t.Context(), segment.Chain{Epoch: 1, Shard: shard}, st.Owner, st.Term))
}

// closeIdleConnections makes the next request to a stopped peer fail before it is sent.
func (p *peer) closeIdleConnections() {
	(&http.Client{Transport: p.remote.Transport}).CloseIdleConnections()
}

func TestDeleteRefusesToMissUnpublishedRows(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*peer){
		"lease valid":   func(p *peer) { p.Close() },
		"lease expired": func(p *peer) { p.crash(1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newPeerPair(t)
			_, stream := nameOnShard("s", 1)
			_, other := nameOnShard("s", 0)
			a.expect("POST "+stream+"/rows?ack=shared", "published", http.StatusOK, "")
			a.expect("POST "+stream+"/rows", "unpublished", http.StatusOK, "")
			a.expect("POST "+other+"/rows", "kept", http.StatusOK, "")
			stop(b)
			a.closeIdleConnections()
			a.expect("DELETE "+stream, "", http.StatusConflict, "shard 1")
			a.expect("DELETE /v1/streams?prefix=s", "", http.StatusConflict, "unpublished-rows")
			a.expect("POST "+stream+"/trim", `{"before":"2999-01-01"}`, http.StatusConflict, "unpublished-rows")
			a.expect("POST "+stream+"/trim", `{"below":3}`, http.StatusConflict, "unpublished-rows")
			a.expect("DELETE "+stream+"?force=true&if_last=1.1", "", http.StatusConflict, "unpublished-rows")
			a.expect("DELETE /v1/streams?prefix=s&dry_run=true", "", http.StatusOK, `"skipped_shards":[1]`)
			a.expect("GET "+stream+"/rows", "", http.StatusConflict, "unpublished-rows")
			a.expect("GET "+stream+"/rows?published=true", "", http.StatusOK, "published")
			a.expect("GET "+other+"/rows", "", http.StatusOK, "kept")

			a.expect("POST "+stream+"/trim", `{"before":"2000-01-01"}`, http.StatusOK, `"unchanged":true`)
			a.expect("POST "+stream+"/trim", `{"below":2}`, http.StatusOK, `"seq":2`)
			a.expect("DELETE "+stream+"?force=true", "", http.StatusOK, `"skipped_shards":[1]`)
			a.expect("DELETE /v1/streams?prefix=s", "", http.StatusOK, `"streams":1`)
			a.expect("GET "+other+"/rows", "", http.StatusGone, "deleted")
			b.wantFenced()
		})
	}
}

func (p *peer) wantFenced() {
	p.site.t.Helper()
	if err := p.writer.Close(p.site.t.Context()); !errors.Is(err, localtier.ErrFenced) {
		p.site.t.Errorf("the replaced writer closed with %v, want ErrFenced", err)
	}
	p.fenced = true
}

func TestForcedPrefixDeleteTakesOnlyTheDeadPeersShard(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	a.expect("POST "+stream+"/rows?ack=shared", "published", http.StatusOK, "")
	a.expect("DELETE /v1/streams?prefix=s&force=true", "", http.StatusOK, `"streams":1`)
	a.expect("POST "+stream+"/rows", "unpublished", http.StatusOK, "")
	b.Close()
	a.closeIdleConnections()
	a.expect("DELETE /v1/streams?prefix=s&force=true", "", http.StatusOK, `"skipped_shards":[1]`)
	b.wantFenced()
	a.expect("GET "+stream+"/rows", "", http.StatusGone, "deleted")
}

func TestCursorResetRefusesToMissUnpublishedRows(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	a.expect("POST "+stream+"/rows", "one", http.StatusOK, "")
	a.expect("PUT "+stream+"/cursors/c?to=end", "", http.StatusOK, `"seq":2`)
	a.expect("POST "+stream+"/rows", "two", http.StatusOK, "")
	b.crash(1)
	a.closeIdleConnections()
	a.expect("PUT "+stream+"/cursors/c?to=end", "", http.StatusConflict, "unpublished-rows")
	a.expect("PUT "+stream+"/cursors/c?to=start", "", http.StatusOK, "")
}

func TestDeleteAfterACleanStopNeedsNoOwner(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	a.expect("POST "+stream+"/rows", "x", http.StatusOK, "")
	a.site.must(b.writer.Close(t.Context()))
	b.Close()
	a.closeIdleConnections()
	a.expect("DELETE "+stream, "", http.StatusOK, `"deleted":true}`)
}

func TestDeleteHonoursConditions(t *testing.T) {
	t.Parallel()
	a, _ := newPeerPair(t)
	for shard := range segment.Shard(2) { // at the owner, and forwarded
		_, stream := nameOnShard("s", shard)
		a.expect("POST "+stream+"/rows", "one\ntwo", http.StatusOK, "")
		a.expect("DELETE "+stream, "", http.StatusPreconditionFailed, `"current":"1.2"`, "If-Match", `"1.1"`)
		a.expect("DELETE "+stream, "", http.StatusPreconditionFailed, "nothing was deleted", "If-None-Match", "*")
		a.expect("DELETE "+stream, "", http.StatusBadRequest, "If-Match: *", "If-Match", "*")
		a.expect("POST "+stream+"/trim", `{"below":2}`, http.StatusPreconditionFailed, "", "If-Match", "1.1")
		a.expect("POST "+stream+"/trim?if_last=1.1", `{"before":"2999-01-01"}`, http.StatusPreconditionFailed, "")
		a.expect("GET "+stream+"/rows", "", http.StatusOK, "one")
		a.expect("POST "+stream+"/trim", `{"below":2}`, http.StatusOK, "", "If-Match", "e1.t2.2")
		a.expect("DELETE "+stream, "", http.StatusOK, "", "If-Match", "1.2")
		a.expect("DELETE "+stream, "", http.StatusPreconditionFailed, `"current":"none"`, "If-Match", "1.2")
		a.expect(fmt.Sprintf("PUT /v1/shards/%d/consumers/c", shard), "", http.StatusBadRequest, "", "If-Match", "1.2")
	}
	a.expect("DELETE /v1/streams?prefix=s", "", http.StatusBadRequest, "If-Match", "If-Match", "1.2")
}

func TestConditionReachesTheOwnerAsAParameter(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	// The owner names the parameter in its refusal.
	b.routes.Store(new(http.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := checkQuery(r.URL.RawQuery, []string{"ack"}); err != nil {
			writeProblem(w, problemOf(err))
		}
	}))))
	a.expect("POST "+stream+"/rows", "x", http.StatusBadRequest, "if_last", "If-Match", "1.9")
	a.expect("POST "+stream+"/rows", "x", http.StatusBadRequest, "if_last", "If-None-Match", "*")
	a.expect("POST "+stream+"/rows?if_last=none", "x", http.StatusBadRequest, "if_last")
	a.expect("DELETE "+stream, "", http.StatusBadRequest, "if_last", "If-Match", "1.9")
	a.expect("DELETE "+stream+"?mistyped=1", "", http.StatusBadRequest, "no such parameter")
}

func TestDryRunCountsUnpublishedStreamsWithoutReadingAtPeers(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	for i := range segment.Shard(4) {
		_, stream := nameOnShard(fmt.Sprint("s", i), i%2)
		a.expect("POST "+stream+"/rows?ack="+[]string{"shared", "local"}[i/2], "x", http.StatusOK, "")
	}
	routes := *b.routes.Load()
	b.routes.Store(new(http.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // as for a token with only the admin scope
			w.WriteHeader(http.StatusForbidden)
			return
		}
		routes.ServeHTTP(w, r)
	}))))
	a.expect("DELETE /v1/streams?prefix=s&dry_run=true", "", http.StatusOK, `"streams":4`)
	a.expect("DELETE /v1/streams?prefix=s", "", http.StatusOK, `"streams":4`)
}

func TestUnescapedSlashInAStreamName(t *testing.T) {
	t.Parallel()
	a, _ := newPeerPair(t)
	a.expect("POST /v1/streams/logs/app/rows", "x", http.StatusNotFound, "%2F")
}

func TestDeleteUploadsOnlyWhatItMust(t *testing.T) {
	t.Parallel()
	s := newSite(t, 8)
	s.append("published", "x")
	s.flush()
	s.append("pending", "x")
	for i := range 64 {
		s.append(fmt.Sprint("other", i), "x")
	}
	for _, c := range []struct {
		stream string
		puts   int64
	}{{"published", 0}, {"pending", 1}} {
		before := s.puts()
		if w, p := do(t, *s.routes.Load(), "DELETE", "/v1/streams/"+c.stream, "", nil); w.Code != http.StatusOK || s.puts()-before != c.puts {
			t.Errorf("%s: %d PUTs, want %d: %+v", c.stream, s.puts()-before, c.puts, p)
		}
	}
}

func TestEachOwnerDeletesItsPartOfAPrefix(t *testing.T) {
	t.Parallel()
	a, _ := newPeerPair(t)
	var paths []string
	for i := range segment.Shard(6) {
		_, path := nameOnShard(fmt.Sprint("p", i), i%2)
		a.expect("POST "+path+"/rows", "x", http.StatusOK, "")
		paths = append(paths, path)
	}
	_, kept := nameOnShard("q", 1)
	a.expect("POST "+kept+"/rows", "x", http.StatusOK, "")
	a.expect("DELETE /v1/streams?prefix=p&dry_run=true", "", http.StatusOK, `"streams":6`)
	a.expect("DELETE /v1/streams?prefix=p&purge=true", "", http.StatusOK, `"streams":6`)
	a.expect("POST /v1/flush", "", http.StatusOK, "")
	for _, path := range paths {
		a.expect("GET "+path+"/rows", "", http.StatusGone, "deleted")
	}
	a.expect("GET "+kept+"/rows", "", http.StatusOK, "x")
}

// streamOp is a conditional append, or with an empty ifLast, a delete.
type streamOp struct{ ifLast string }

// streamResult has the stream's end after a successful append, or the one that a refusal named.
type streamResult struct {
	applied bool
	end     string
}

var streamModel = porcupine.Model{
	Init: func() any { return "none" },
	Step: func(state, input, output any) (bool, any) {
		end, op, got := state.(string), input.(streamOp), output.(streamResult)
		switch op.ifLast {
		case "":
			return true, "none"
		case end:
			return got.applied, got.end
		}
		return !got.applied && got.end == end, end
	},
}

func TestDeletesAndAppendsAreLinearizable(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	name, _ := nameOnShard("s", 1)
	var (
		mu      sync.Mutex
		history []porcupine.Operation
		clock   atomic.Int64
		running sync.WaitGroup
		done    atomic.Bool
	)
	record := func(op streamOp, run func() streamResult) streamResult {
		call := clock.Add(1)
		got := run()
		mu.Lock()
		defer mu.Unlock()
		history = append(history, porcupine.Operation{Input: op, Call: call, Output: got, Return: clock.Add(1)})
		return got
	}
	connect := func(p *peer) *sdk.Client {
		c, err := sdk.New(sdk.Config{URL: p.URL, HTTP: p.Client()})
		a.site.must(err)
		return c
	}
	appendIf := func(c *sdk.Client, last string) streamResult {
		return record(streamOp{last}, func() streamResult {
			got, err := c.Append(t.Context(), name, []segment.Row{{Payload: []byte("x")}}, sdk.AppendOptions{IfLast: last})
			if p, ok := errors.AsType[*sdk.Problem](err); ok && errors.Is(p, sdk.ErrCondition) {
				return streamResult{end: p.Current}
			} else if err != nil {
				t.Error(err)
			}
			return streamResult{true, got.LastToken}
		})
	}
	first := appendIf(connect(b), "none").end
	for range 2 {
		c := connect(b)
		running.Go(func() {
			for last := first; !done.Load() && !t.Failed(); {
				last = appendIf(c, last).end
			}
		})
	}
	c := connect(a)
	for i := range 8 {
		record(streamOp{}, func() streamResult {
			var err error
			if i%2 == 0 {
				_, err = c.Delete(t.Context(), name)
			} else {
				_, err = c.DeletePrefix(t.Context(), "s", sdk.DeleteOptions{})
			}
			if err != nil {
				t.Error(err)
			}
			return streamResult{}
		})
		for n := clock.Load(); clock.Load() < n+10 && !t.Failed(); { // until the stream has rows again
			time.Sleep(time.Millisecond)
		}
	}
	done.Store(true)
	running.Wait()
	if !porcupine.CheckOperations(streamModel, history) {
		t.Errorf("a history of %d operations is not linearizable", len(history))
	}
}
