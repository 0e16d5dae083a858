package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// payloads are rows by stream.
type payloads map[string][]string

func (p payloads) equal(q payloads) bool { return maps.EqualFunc(p, q, slices.Equal) }

// readPrefix returns a response's rows, and the problem that ended it.
func readPrefix(t *testing.T, s *server, q url.Values) (payloads, *problem) {
	t.Helper()
	w, p := do(t, s.handler(), "GET", "/v1/rows?"+q.Encode(), "", nil)
	got := payloads{}
	if w.Code != http.StatusOK {
		return got, &p
	}
	for text := range strings.Lines(w.Body.String()) {
		var line struct {
			Stream, Payload string
			Error           *problem
		}
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			t.Fatal(err)
		}
		if line.Error != nil {
			return got, line.Error
		}
		got[line.Stream] = append(got[line.Stream], line.Payload)
	}
	return got, nil
}

// appendRound appends a row to each of n streams under p/, and to two neighbours of that prefix.
func (s *site) appendRound(want payloads, n int, payload string) {
	for i := range n {
		name := fmt.Sprint("p/", i)
		s.append(name, payload)
		want[name] = append(want[name], payload)
	}
	s.append("p", "other")
	s.append("p0", "other")
}

// compact waits until no ref of chain 1.0 names a slot.
func (s *site) compact() {
	defer s.audit()()
	for deadline := time.Now().Add(10 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
		row, err := s.cat.Chain(s.t.Context(), segment.Chain{Epoch: 1})
		if s.must(err); row.Rewritten == row.AbsorbedEnd {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatal("the slots were not compacted")
		}
	}
}

func TestPrefixReadCoversEpochsAndUnpublishedRows(t *testing.T) {
	t.Parallel()
	s, want := newSite(t, 2), payloads{}
	s.appendRound(want, 8, "1")
	s.reshard(3)
	s.appendRound(want, 9, "2")
	s.flush()
	q := url.Values{"prefix": {"p/"}}
	if got, p := readPrefix(t, s.plain, q); p == nil || p.Code != "unpublished-rows" || !got.equal(want) {
		t.Errorf("the reader returned %v, %v", got, p)
	}
	q.Set("published", "true")
	if got, p := readPrefix(t, s.plain, q); p != nil || !got.equal(want) {
		t.Errorf("with published=true, the reader returned %v, %v", got, p)
	}
	s.appendRound(want, 10, "3")
	if got, p := readPrefix(t, s.served, url.Values{"prefix": {"p/"}}); p != nil || !got.equal(want) {
		t.Errorf("the writer returned %v, %v", got, p)
	}
	for query, streams := range map[string]int{"prefix=": 12, "prefix=p/9": 1, "prefix=none": 0, "prefix=p/&limit=1": 1, "prefix=p/&since=1h": 10, "prefix=p/&until=1h": 0} {
		q, _ := url.ParseQuery(query)
		if got, p := readPrefix(t, s.served, q); p != nil || len(got) != streams {
			t.Errorf("%s: %v, %v; want %d streams", query, got, p, streams)
		}
	}
	for _, query := range []string{"", "prefix=~", "prefix=%ff", "prefix=p&from=3", "prefix=p&follow=true&from=1.1", "prefix=p&published=maybe"} {
		q, _ := url.ParseQuery(query)
		if _, p := readPrefix(t, s.served, q); p == nil || p.Status != http.StatusBadRequest {
			t.Errorf("%s: %v", query, p)
		}
	}
}

func TestPrefixReadAsksOtherOwners(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	here, herePath := nameOnShard("p&", 0)
	there, therePath := nameOnShard("p&", 1)
	_, otherPath := nameOnShard("q", 1)
	a.expect("POST "+therePath+"/rows", "1", 200, "")
	a.site.must(b.writer.Flush(t.Context()))
	for _, path := range []string{herePath, therePath, otherPath} {
		a.expect("POST "+path+"/rows", "2", 200, "")
	}
	q := url.Values{"prefix": {"p&"}}
	if got, p := readPrefix(t, a.served, q); p != nil || !got.equal(payloads{here: {"2"}, there: {"1", "2"}}) {
		t.Errorf("%v, %v", got, p)
	}
	b.Close()
	if got, p := readPrefix(t, a.served, q); p == nil || p.Code != "unpublished-rows" || !got.equal(payloads{here: {"2"}, there: {"1"}}) {
		t.Errorf("with a dead owner: %v, %v", got, p)
	}
}

func TestPrefixReadReturnsMirroredRowsWithoutTheOwner(t *testing.T) {
	t.Parallel()
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		for _, name := range []string{"first", "other", "fine"} {
			s.mirror(name)
		}
		s.loseOwner()
		w := httptest.NewRecorder()
		s.away.ServeHTTP(w, httptest.NewRequest("GET", "/v1/rows?prefix=fi&format=lines", nil))
		if got := w.Body.String(); got != "published\nmirrored\nmirrored\n" {
			t.Errorf("%d %s", w.Code, got)
		}
	})
}

// Each change happens after the first row. The read plans often, so that it notices.
func TestPrefixReadDuringChanges(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	remove := func(s *site, name string) {
		_, err := s.cat.DeleteStream(ctx, name)
		s.must(err)
	}
	for name, c := range map[string]struct {
		change func(*site, payloads)
		want   error
	}{
		"compaction": {func(s *site, _ payloads) {
			s.compact()
			for id := range segment.ID(4) {
				_, err := s.stores[0].Delete(ctx, []string{segment.SlotKey(segment.Chain{Epoch: 1}, id+1)})
				s.must(err)
			}
		}, nil},
		"reshard":                 {func(s *site, _ payloads) { s.reshard(2) }, nil},
		"handover":                {func(s *site, _ payloads) { s.takeover(true) }, nil},
		"delete before first row": {func(s *site, want payloads) { remove(s, "p/3"); delete(want, "p/3") }, nil},
		"delete of another":       {func(s *site, _ payloads) { remove(s, "p0") }, nil},
		"trim of yielded rows": {func(s *site, _ payloads) {
			_, err := s.cat.TrimStream(ctx, "p/0", segment.Pos{Epoch: 1, Seq: 2})
			s.must(err)
		}, nil},
		"trim of later rows": {func(s *site, _ payloads) {
			st, err := s.cat.Stream(ctx, "p/0")
			s.must(err)
			_, err = s.cat.TrimStream(ctx, "p/0", st.Last)
			s.must(err)
		}, coldload.ErrTrimmed},
		"delete of later rows": {func(s *site, _ payloads) { s.flush(); remove(s, "p/0") }, coldload.ErrDeleted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, want, got := newSite(t, 1), payloads{}, payloads{}
			for round := range 4 {
				s.appendRound(want, round+1, fmt.Sprint(round))
				s.flush()
			}
			s.appendRound(want, 3, "unpublished")
			reader, err := coldload.New(s.cat, s.classes, coldload.Config{PlanRefs: 2})
			s.must(err)
			s.served = serverOf(setup{Writer: s.writer, Reader: shortStretches{reader}, Catalog: s.cat, Epoch: 1, Shards: 1})
			var failure error
			for row, err := range s.served.Broker.As(broker.Caller{}).ReadPrefix(ctx, broker.PrefixRead{Prefix: "p/"}) {
				if failure = err; err != nil {
					break
				}
				if len(got) == 0 {
					c.change(s, want)
				}
				got[row.Stream] = append(got[row.Stream], string(row.Payload))
			}
			if !errors.Is(failure, c.want) || failure == nil && !got.equal(want) {
				t.Errorf("got %v, %v; want %v, %v", got, failure, want, c.want)
			}
			if rows := got["p/0"]; !slices.Equal(rows, want["p/0"][:len(rows)]) {
				t.Errorf("p/0 has a hole: %v", rows)
			}
		})
	}
}

// The catalog lets an epoch open while the one before it is still closing.
func TestPrefixReadNoticesATrimAfterAClosingEpoch(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("p/a", "yielded")
	s.reshard(1)
	s.append("p/b", "before the trim", "also before the trim")
	s.flush()
	s.append("p/a", "trimmed", "kept")
	s.flush()
	reader, err := coldload.New(s.cat, s.classes, coldload.Config{})
	s.must(err)
	served := serverOf(setup{Writer: s.writer, Reader: shortStretches{reader}, Catalog: firstEpochClosing{s.cat}, Epoch: 2, Shards: 1})
	var failure error
	for row, err := range served.Broker.As(broker.Caller{}).ReadPrefix(t.Context(), broker.PrefixRead{Prefix: "p/"}) {
		failure = err
		if row.Stream == "p/b" {
			_, err = s.cat.TrimStream(t.Context(), "p/a", segment.Pos{Epoch: 2, Seq: 4})
			s.must(err)
		}
	}
	if !errors.Is(failure, coldload.ErrTrimmed) {
		t.Errorf("got %v, want %v", failure, coldload.ErrTrimmed)
	}
}

type firstEpochClosing struct{ catalog.Catalog }

func (c firstEpochClosing) Topologies(ctx context.Context) ([]catalog.Topology, error) {
	tops, err := c.Catalog.Topologies(ctx)
	if err == nil {
		tops[0].State = catalog.TopologyClosing
	}
	return tops, err
}

// shortStretches scans two seqs at a time, as if each pair needed a plan of its own.
type shortStretches struct{ *coldload.Reader }

func (r shortStretches) ScanWithin(ctx context.Context, c segment.Chain, from segment.Seq, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error] {
	if b.To.Seq == 0 {
		return r.Reader.ScanWithin(ctx, c, from, b)
	}
	return func(yield func(coldload.ShardRow, error) bool) {
		for part := b; from <= b.To.Seq; from += 2 {
			part.To.Seq = min(from+1, b.To.Seq)
			for row, err := range r.Reader.ScanWithin(ctx, c, from, part) {
				if !yield(row, err) {
					return
				}
			}
		}
	}
}

func TestPrefixReadFailsIfATakeoverLosesYieldedRows(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("p/a", "lost")
	var failure error
	for row, err := range s.served.Broker.As(broker.Caller{}).ReadPrefix(t.Context(), broker.PrefixRead{Prefix: "p/"}) {
		if failure = err; string(row.Payload) == "lost" {
			s.takeover(false)
			s.append("p/a", "1", "2")
		}
	}
	if !errors.Is(failure, catalog.ErrForked) {
		t.Errorf("the read ended with %v", failure)
	}
}

// On the real clock, a slow run would also count the GET that checks the witness once a minute.
func TestPrefixReadFetchesEachObjectOnce(t *testing.T) {
	inVirtualTime(t, prefixReadFetchesEachObjectOnce)
}

func prefixReadFetchesEachObjectOnce(t *testing.T, s *site, _ http.Handler) {
	streams := 100_000 // not parallel, because it measures the heap
	if !effort.Exhaustive() {
		streams = 1000
	}
	var g errgroup.Group
	g.SetLimit(1000)
	for i := range streams + streams/10 {
		name := fmt.Sprint("p/", i*7919%streams) // names are not in the order of their rows
		if i >= streams {
			name = fmt.Sprint("q/", i)
		}
		g.Go(func() error {
			_, err := s.writer.Append(t.Context(), name, []segment.Row{{Payload: []byte(name)}}, localtier.AckLocal)
			return err
		})
	}
	s.must(g.Wait())
	s.flush()
	for _, stage := range []func(){func() {}, s.compact} {
		stage()
		objects, bytes := map[string]bool{}, int64(0)
		for from := segment.Seq(0); ; {
			refs, err := s.cat.ChainRefs(t.Context(), segment.Chain{Epoch: 1}, from, catalog.MaxPage)
			if s.must(err); len(refs) == 0 {
				break
			}
			for i := range refs {
				if from = refs[i].Last + 1; strings.HasPrefix(refs[i].Stream, "p/") {
					objects[refs[i].Key], bytes = true, bytes+refs[i].Stored
				}
			}
		}
		heap := func() int64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return int64(m.HeapAlloc)
		}
		before, base, peak, rows := s.stores[0].Counters(), heap(), int64(0), 0
		for row, err := range s.served.Broker.As(broker.Caller{}).ReadPrefix(t.Context(), broker.PrefixRead{Prefix: "p/"}) {
			if s.must(err); string(row.Payload) != row.Stream {
				t.Fatalf("%s has the row %s", row.Stream, row.Payload)
			}
			if rows++; rows%(streams/2) == 1 {
				peak = max(peak, heap()-base)
			}
		}
		used := s.stores[0].Counters().Sub(before)
		gets, most := used.Requests[objstore.OpGet], int64(len(objects))+bytes>>20 // one per object and per MiB
		t.Logf("%d streams in %d objects with %d bytes: %d GETs, %d bytes, %d MiB of heap", streams, len(objects), bytes, gets, used.BytesIn, peak>>20)
		if rows != streams || gets == 0 || gets > most || used.BytesIn > bytes+bytes/20 || peak > 2*coldload.DefaultMemoryBytes {
			t.Errorf("read %d rows; want at most %d GETs, and each byte once", rows, most)
		}
	}
}

func TestPrefixReadFailsOnlyForItsOwnLostRows(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	for _, name := range []string{"p", "q", "p"} {
		s.append(name, "x")
		s.flush()
	}
	plan, err := s.cat.Plan(t.Context(), catalog.PlanRequest{Stream: "q", Limit: 1})
	s.must(err)
	_, err = s.stores[0].Delete(t.Context(), []string{plan.Refs[0].Key})
	s.must(err)
	if got, p := readPrefix(t, s.served, url.Values{"prefix": {"p"}}); p != nil || len(got["p"]) != 2 {
		t.Errorf("%v, %v", got, p)
	}
	if _, p := readPrefix(t, s.served, url.Values{"prefix": {"q"}}); p == nil || p.Code != "lost" {
		t.Errorf("the read of q ended with %v", p)
	}
}

func TestPrefixReadStaysWithinTheToken(t *testing.T) {
	x := newTeams(t)
	all := append(x.fill("shared", "a/p", "b/p", "c/p"), x.fill("local", "a/u", "b/u")...)
	for _, c := range []struct{ token, prefix, teams string }{{"a", "", "ac"}, {"a", "c", "c"}, {"b", "", "b"}, {"viewer", "", "abc"}} {
		body := x.want(200, c.token, "GET /v1/rows?prefix="+c.prefix, "")
		for _, name := range all {
			if strings.Contains(body, `"`+name+`"`) != strings.Contains(c.teams, name[:1]) || strings.Contains(body, `"error"`) {
				t.Fatalf("%+v is wrong about %s:\n%s", c, name, body)
			}
		}
	}
	if body := x.want(200, "a", "GET /v1/rows?prefix=&shard=0&from=1.1", ""); strings.Contains(body, "b/") || !strings.Contains(body, "a/u") {
		t.Errorf("the request between writers returned:\n%s", body)
	}
}
