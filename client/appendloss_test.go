package client

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/segment"
)

// storedAt acknowledges one row at a position of shard 0.
func storedAt(epoch, term, seq int) http.Handler {
	return answering(200, nil, fmt.Sprintf(`{"epoch":%d,"term":%d,"first":%d,"last":%[3]d,"rows":1}`, epoch, term, seq))
}

func forkedAt(seq int) http.Handler {
	return answering(409, nil, fmt.Sprintf(`{"code":"forked","forked":%d}`, seq))
}

func recordLosses(losses *[]string) Config {
	return Config{OnLoss: func(stream string, last segment.Token) { *losses = append(*losses, stream+" "+last.String()) }}
}

func TestOnLoss(t *testing.T) {
	t.Parallel()
	gap, intact := answering(409, nil, `{"code":"sequence","expect":2}`), answering(200, nil, "")
	forbidden := answering(403, nil, `{"code":"forbidden"}`)
	for name, c := range map[string]struct {
		third []http.Handler // the responses during the third append
		lost  bool
	}{
		"same owner":                 {[]http.Handler{storedAt(1, 1, 7)}, false},
		"clean handover":             {[]http.Handler{storedAt(1, 2, 7), intact}, false},
		"clean reshard":              {[]http.Handler{storedAt(2, 1, 1), intact}, false},
		"no read scope":              {[]http.Handler{storedAt(1, 2, 7), forbidden}, false},
		"sequence gap":               {[]http.Handler{gap, storedAt(1, 2, 9), forkedAt(6)}, true},
		"gap without read scope":     {[]http.Handler{gap, storedAt(1, 2, 9), forbidden}, true},
		"position reused":            {[]http.Handler{storedAt(1, 2, 6), forbidden}, true},
		"producer unknown to owner":  {[]http.Handler{storedAt(1, 2, 9), forkedAt(5)}, true},
		"producer lost in a rebuild": {[]http.Handler{storedAt(2, 1, 1), forkedAt(5)}, true},
	} {
		for _, kind := range []string{"Appender", "MultiAppender", "Batcher"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				var losses, want []string
				n := &hosts{}
				n.set("a", steps(t, append([]http.Handler{storedAt(1, 1, 5), storedAt(1, 1, 6)}, c.third...)...))
				appendRow := rowAppender(t, n.client(t, recordLosses(&losses)), kind)
				if err := errors.Join(appendRow(), appendRow(), appendRow()); err != nil {
					t.Fatal(err)
				}
				if c.lost {
					want = []string{"s e1.t1.6"}
				}
				if !slices.Equal(losses, want) {
					t.Errorf("losses %q, want %q", losses, want)
				}
			})
		}
	}
}

func TestLossFailsTheNextCallWithoutOnLoss(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"Appender", "MultiAppender", "Batcher"} {
		n := &hosts{}
		n.set("a", steps(t, storedAt(1, 1, 5), storedAt(1, 2, 9), forkedAt(5), storedAt(1, 2, 10)))
		appendRow := rowAppender(t, n.client(t, Config{}), kind)
		for i, want := range []error{nil, nil, ErrDamage, nil} {
			if err := appendRow(); !errors.Is(err, want) {
				t.Errorf("%s, append %d: %v, want %v", kind, i+1, err, want)
			}
		}
		if got := len(n.requests()); got != 4 {
			t.Errorf("%s sent %d requests, want three appends and a check", kind, got)
		}
	}
}

func TestLossFailsFlushWithoutOnLoss(t *testing.T) {
	t.Parallel()
	n := &hosts{}
	n.set("a", steps(t, storedAt(1, 1, 5), answering(200, nil, `{"terms":[{"epoch":1,"shard":0,"term":2}]}`), forkedAt(5)))
	c := n.client(t, Config{})
	if err := rowAppender(t, c, "Appender")(); err != nil {
		t.Fatal(err)
	}
	if err := c.Flush(t.Context()); !errors.Is(err, ErrDamage) {
		t.Errorf("got %v, want ErrDamage", err)
	}
}

func rowAppender(t *testing.T, c *Client, kind string) func() error {
	t.Helper()
	single, multi := c.NewAppender("s", AppendOptions{}), c.NewMultiAppender(AppendOptions{})
	batcher, err := c.NewBatcher(BatcherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(batcher.Close)
	return func() (err error) {
		switch rows := rowsOf("x"); kind {
		case "Appender":
			_, err = single.Append(t.Context(), rows)
		case "MultiAppender":
			_, err = multi.Append(t.Context(), map[string][]segment.Row{"s": rows})
		default:
			_, err = batcher.Append(t.Context(), "s", rows[0])
		}
		return err
	}
}

// One read finds the losses of streams that get no further append.
func TestOnLossCoversIdleStreams(t *testing.T) {
	t.Parallel()
	var losses []string
	n := &hosts{}
	n.set("a", steps(t, storedAt(1, 1, 5), storedAt(1, 1, 6), storedAt(1, 1, 7), storedAt(1, 2, 6), forkedAt(6)))
	c := n.client(t, recordLosses(&losses))
	for _, stream := range []string{"published", "b", "c", "new"} {
		if _, err := c.NewAppender(stream, AppendOptions{}).Append(t.Context(), rowsOf("x")); err != nil {
			t.Fatal(err)
		}
	}
	if slices.Sort(losses); !slices.Equal(losses, []string{"b e1.t1.6", "c e1.t1.7"}) {
		t.Errorf("losses %q", losses)
	}
	if got := n.requests()[4].URL.RequestURI(); got != "/v1/streams/c/rows?after=e1.t1.7&limit=1" {
		t.Errorf("checked with %s", got)
	}
}

func TestReportRepeat(t *testing.T) {
	t.Parallel()
	repeat := answering(200, nil, `{"epoch":1,"term":1,"first":7,"last":7,"rows":1,"repeated":true}`)
	for name, c := range map[string]struct {
		options   AppendOptions
		responses []http.Handler
		want      bool
	}{
		"key":           {AppendOptions{Key: "k", ReportRepeat: true}, []http.Handler{repeat}, true},
		"producer":      {AppendOptions{Producer: "p", ReportRepeat: true}, []http.Handler{repeat}, true},
		"first":         {AppendOptions{Key: "k", ReportRepeat: true}, []http.Handler{storedAt(1, 1, 7)}, false},
		"not requested": {AppendOptions{Key: "k"}, []http.Handler{repeat}, false},
		"generated key": {AppendOptions{ReportRepeat: true}, []http.Handler{repeat}, false},
		"own retry":     {AppendOptions{Key: "k", ReportRepeat: true}, []http.Handler{aborted, repeat}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &hosts{}
			n.set("a", steps(t, c.responses...))
			if got, err := n.client(t, Config{}).Append(t.Context(), "s", rowsOf("x"), c.options); err != nil || got.Repeated != c.want {
				t.Errorf("%s: %+v, %v", name, got, err)
			}
		})
	}
}

func TestOutcomeIsKnownIfNothingWasForwarded(t *testing.T) {
	t.Parallel()
	notSent := answering(503, nil, `{"code":"lease-lost","not_applied":true}`)
	for name, c := range map[string]struct {
		first   http.Handler
		unknown bool
	}{
		"never forwarded":       {notSent, false},
		"forwarded once":        {busy("lease-lost", "1"), true},
		"earlier response lost": {aborted, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &hosts{}
			n.set("a", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				n.set("a", notSent)
				c.first.ServeHTTP(w, r)
			}))
			_, err := n.client(t, Config{}).Append(t.Context(), "s", rowsOf("x"), AppendOptions{})
			if !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknown) != c.unknown {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
