package client

import (
	"encoding/base64"
	"errors"
	"net/http"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestCompactResponseMustMatchTheAppends(t *testing.T) {
	t.Parallel()
	positions := func(rows ...int) string {
		b := segment.BeginPositions(nil, 4)
		for _, n := range rows {
			b = segment.AppendPosition(b, &segment.Position{Chain: segment.Chain{Epoch: 1, Shard: 3}, Term: 2, First: 300, Rows: n, Repeated: true})
		}
		return base64.StdEncoding.EncodeToString(b)
	}
	read := func(body string) ([]*pendingAppend, error) {
		appends := []*pendingAppend{
			{stream: "a", options: &AppendOptions{}, rows: rowsOf("x")},
			{stream: "b", options: &AppendOptions{ReportRepeat: true}, rows: rowsOf("y", "z")},
		}
		a := answer{header: http.Header{"Content-Type": {segment.PositionsType}}, body: []byte(body)}
		_, err := a.readResults(appends)
		return appends, err
	}
	appends, err := read(positions(1, 2))
	if err != nil {
		t.Fatal(err)
	}
	want := Appended{Stream: "b", Epoch: 1, Shard: 3, Term: 2, First: 300, Last: 301, Rows: 2, FirstToken: "e1.t2.300", LastToken: "e1.t2.301", Repeated: true}
	if appends[0].result.Repeated || appends[1].result != want {
		t.Errorf("got %+v and %+v", appends[0].result, appends[1].result)
	}
	for _, body := range []string{"", "<html>", positions(1), positions(1, 1), positions(1, 2, 1)} {
		if appends, err := read(body); !errors.Is(err, ErrAnswer) || appends[0].acknowledged() {
			t.Errorf("%q: got %+v, %v", body, appends[0].result, err)
		}
	}
}

func TestOnlyPooledProducersPromiseUniqueSequences(t *testing.T) {
	t.Parallel()
	c := (&hosts{}).client(t, Config{Encoding: Identity})
	for producer, want := range map[string]string{"": "true", "the caller's": ""} {
		r, q := request{queue: c.combiner}, &call{}
		appends := []*pendingAppend{
			&c.combiner.newCall(t.Context(), "a", nil, &AppendOptions{}).append,
			&c.combiner.newCall(t.Context(), "b", nil, &AppendOptions{Producer: producer}).append,
		}
		r.assignProducers(appends)
		if err := c.encodeAppends(q, appends); err != nil || q.header.Get(uniqueHeader) != want {
			t.Errorf("producer %q: got %q, %v", producer, q.header.Get(uniqueHeader), err)
		}
	}
}
