package httpapi

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func (s *site) readAll(server string, o sdk.ReadOptions) (rows []sdk.Row) {
	s.t.Helper()
	c, err := sdk.New(sdk.Config{URL: server})
	s.must(err)
	o.Published = server == s.other.URL // it cannot ask the owner
	for row, err := range c.Rows(s.t.Context(), "s", o) {
		if err != nil {
			s.t.Fatalf("%+v: %v", o, err)
		}
		rows = append(rows, row)
	}
	return rows
}

// A read with bounds equals the filtered full read, wherever the rows are stored.
func TestTailMatchesFullRead(t *testing.T) {
	s := newSite(t, 1)
	random := rand.New(rand.NewPCG(1, 2))
	write := func() {
		for i := range 6 {
			rows := make([]segment.Row, 1+random.IntN(3)+i%2*random.IntN(200))
			for j := range rows {
				rows[j].Time = 1 + random.Int64N(100)
			}
			_, err := s.writer.Append(t.Context(), []string{"s", "other"}[i%2], rows, localtier.AckLocal)
			s.must(err)
		}
	}
	compare := func(server string) {
		all := s.readAll(server, sdk.ReadOptions{})
		for range 25 {
			want, o := slices.Clone(all), sdk.ReadOptions{Tail: 1 + random.IntN(len(all)+2), Limit: random.IntN(2) * 3}
			if cut := random.IntN(3 * len(want)); cut < len(want) {
				want, o.From = want[cut:], want[cut].Pos().String()
			}
			if cut := random.IntN(3 * len(want)); cut < len(want) {
				to := want[cut].Pos().Next()
				want, o.To = slices.DeleteFunc(want, func(r sdk.Row) bool { return to.Less(r.Pos()) }), to.String()
			}
			if since := random.Int64N(200); since < 100 {
				o.Since, o.Until = time.Unix(0, since), time.Unix(0, since+40)
				want = slices.DeleteFunc(want, func(r sdk.Row) bool { return r.Time < since || r.Time >= since+40 })
			}
			if want = want[max(len(want)-o.Tail, 0):]; o.Limit > 0 {
				want = want[:min(len(want), o.Limit)]
			}
			if got := s.readAll(server, o); !slices.EqualFunc(got, want, func(a, b sdk.Row) bool { return a.Pos() == b.Pos() }) {
				t.Fatalf("%+v: got %v, want %v", o, got, want)
			}
		}
	}
	for _, change := range []func(){
		func() {},
		func() { s.takeover(true) },
		func() { s.reshard(2); s.reshard(1) },
		func() {
			_, err := s.cat.TrimStream(t.Context(), "s", s.readAll(s.other.URL, sdk.ReadOptions{})[8].Pos())
			s.must(err)
		},
		func() {
			_, err := s.cat.DeleteStream(t.Context(), "s")
			s.must(err)
		},
	} {
		change()
		write()
		compare(s.owner.URL)
		s.flush()
		compare(s.other.URL)
	}
}

func TestTailCostIsIndependentOfLength(t *testing.T) {
	s := newSite(t, 1)
	var costs [2]string
	for i := range costs {
		for range 10 {
			s.append("s", "row")
			s.flush()
		}
		plans, before := s.cat.plans.Load(), s.stores[0].Counters()
		s.readAll(s.other.URL, sdk.ReadOptions{Tail: 2})
		costs[i] = fmt.Sprint(s.cat.plans.Load()-plans, " plans, ", s.stores[0].Counters().Sub(before).BytesIn, " bytes")
	}
	if costs[0] != costs[1] {
		t.Errorf("costs for 10 and 20 segments: %q", costs)
	}
}

func TestFollowFromTheEnd(t *testing.T) {
	const path = "/v1/streams/s/rows"
	s := newSite(t, 1)
	now := url.Values{"from": {"now"}}
	early := mustFollow(t, s.other.URL, path, now)
	s.append("s", "a", "b")
	s.flush()
	mustNext(t, early, "a")
	s.append("s", "c")
	lastTwo, fromNow := mustFollow(t, s.owner.URL, path, url.Values{"tail": {"2"}}), mustFollow(t, s.owner.URL, path, now)
	s.reshard(2)
	afterReshard := mustFollow(t, s.other.URL, path, now)
	s.append("s", "d")
	s.flush()
	for _, want := range []string{"b", "c", "d"} {
		mustNext(t, lastTwo, want)
	}
	mustNext(t, fromNow, "d")
	mustNext(t, afterReshard, "d")
}

// cutOnce drops the body of the first response, and calls meanwhile before the client notices.
type cutOnce struct{ meanwhile func() }

func (c *cutOnce) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && c.meanwhile != nil {
		err = res.Body.Close()
		c.meanwhile()
		c.meanwhile, res.Body = nil, io.NopCloser(strings.NewReader(""))
	}
	return res, err
}

func TestFromNowSurvivesReconnect(t *testing.T) {
	for _, takeover := range []bool{false, true} {
		s := newSite(t, 1)
		s.append("s", "old", "old")
		c, err := sdk.New(sdk.Config{URL: s.owner.URL, HTTP: &http.Client{Transport: &cutOnce{func() {
			if takeover {
				s.takeover(false)
			}
			s.append("s", "new")
		}}}})
		s.must(err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		for row, err := range c.Rows(ctx, "s", sdk.ReadOptions{From: sdk.FromNow, Follow: true, Limit: 1}) {
			if err != nil || string(row.Payload) != "new" {
				t.Errorf("takeover %v: got %q, %v", takeover, row.Payload, err)
			}
		}
		cancel()
	}
}

func TestReadFormats(t *testing.T) {
	s := newSite(t, 1)
	s.append("s", "{ }", "[\n1]")
	h := *s.routes.Load()
	for query, want := range map[string]string{"format=raw": "{ }[\n1]", "format=lines&limit=1": "{ }\n", "format=json&since=7d": "{}\n[1]\n", "from=now": "", "since=2200-01-01T10:00:00+02:00": "", "until=2001-01-01": ""} {
		w, _ := do(t, h, "GET", "/v1/streams/s/rows?"+query, "", nil)
		if w.Code != http.StatusOK || w.Body.String() != want || (w.Header().Get(assumedZoneHeader) != "") != strings.Contains(query, "until") {
			t.Errorf("%s: %d %q %v", query, w.Code, w.Body, w.Header())
		}
	}
	for _, query := range []string{"format=otlp-json", "format=csv", "tail=-1", "since=2001-01-01+10", "tail=1&from=now", "since=1h&until=2h", "follow=true&until=1h", "follow=true&format=raw"} {
		if _, p := do(t, h, "GET", "/v1/streams/s/rows?"+query, "", nil); p.Code != "invalid-request" {
			t.Errorf("%s: %+v", query, p)
		}
	}
	s.append("late", strings.Repeat("1", firstBytes), "not JSON")
	res, err := http.Get(s.owner.URL + "/v1/streams/late/rows?format=json")
	s.must(err)
	if _, err := io.Copy(io.Discard, res.Body); err == nil {
		t.Error("a read that failed partway looks complete")
	}
	s.must(res.Body.Close())
}

func TestEventSourceReconnectsBeforeItsFirstRow(t *testing.T) {
	for _, c := range []struct{ reader, empty, takeover bool }{{}, {empty: true}, {takeover: true}, {reader: true}, {reader: true, empty: true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			s := newSite(t, 1)
			server := s.owner.URL
			if !c.empty {
				s.append("s", "old", "old")
			}
			if c.reader {
				s.flush()
				server = s.other.URL
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			connect := func(lastID ...string) *following {
				f, p, err := followed(ctx, server, "/v1/streams/s/rows", url.Values{"from": {"now"}, "after": lastID}, true)
				if err != nil || p != nil {
					t.Fatalf("%+v, %v", p, err)
				}
				return f
			}
			f := connect()
			f.lines.Scan()
			id, ok := strings.CutPrefix(f.lines.Text(), "id: ")
			s.must(f.body.Close())
			if !ok {
				t.Fatalf("the response starts with %q, want an id", id)
			}
			if c.takeover {
				s.takeover(false)
			}
			s.append("s", "new")
			s.flush()
			f = connect(id)
			mustNext(t, f, "new")
			s.must(f.body.Close())
		})
	}
}

func TestTrimReportsAssumedZone(t *testing.T) {
	s := newSite(t, 1)
	s.append("s", "row")
	for before, want := range map[string]string{"2001-01-01": "UTC", "2001-01-01T00:00:00Z": ""} {
		w, _ := do(t, *s.routes.Load(), "POST", "/v1/streams/s/trim", "application/json", strings.NewReader(`{"before":"`+before+`"}`))
		if got := w.Header().Get(assumedZoneHeader); got != want {
			t.Errorf("%s: assumed zone %q, want %q (%s)", before, got, want, w.Body)
		}
	}
}
