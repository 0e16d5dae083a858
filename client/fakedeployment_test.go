package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/segment"
)

// fakeDeployment serves both append routes in virtual time, at the hosts a and b. Like a real
// writer, it responds once all appends of a request are done.
type fakeDeployment struct {
	hosts
	t *testing.T

	// A test sets these while no request is in flight.
	latency map[segment.Shard]time.Duration // default 1 ms
	// refuse may return an append's error.
	refuse func(r *http.Request, a *fakeAppend) *Problem
	// intercept may handle a request instead, or with serve.
	intercept func(w http.ResponseWriter, r *http.Request) (handled bool)

	state     sync.Mutex
	shards    uint32
	rows      map[segment.Shard][]string // "stream payload"
	ends      map[string]string          // the token of each stream's last row
	producers map[string]fakeProducer
}

type fakeAppend struct {
	Stream, Producer string
	Sequence         uint64
	Rows             int
	IfLast           string `json:"if_last"`
	payloads         []string
}

type fakeProducer struct {
	last   fakeAppend
	result Appended
}

func newFakeDeployment(t *testing.T, shards uint32) *fakeDeployment {
	d := &fakeDeployment{
		t: t, shards: shards, latency: map[segment.Shard]time.Duration{},
		rows: map[segment.Shard][]string{}, ends: map[string]string{}, producers: map[string]fakeProducer{},
	}
	for _, host := range []string{"a", "b"} {
		d.set(host, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if d.intercept == nil || !d.intercept(w, r) {
				d.serve(w, r)
			}
		}))
	}
	return d
}

func (d *fakeDeployment) client(cfg Config) *Client {
	cfg.Encoding = Identity
	c := d.hosts.client(d.t, cfg)
	c.combiner.aloneUpTo = 1 // so that small tests combine
	return c
}

func (d *fakeDeployment) serve(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost { // a probe
		return
	}
	appends, took := d.parse(r), time.Millisecond
	resp, status := multiResponse{Shards: d.shards}, http.StatusOK
	for _, a := range appends {
		res := d.store(r, a)
		res.Pending = r.URL.Query().Get("confirm") == "later"
		if resp.Results = append(resp.Results, res); res.Error != nil {
			status = http.StatusMultiStatus
			continue
		}
		took = max(took, d.latency[res.Shard])
	}
	select {
	case <-time.After(took):
	case <-r.Context().Done():
		return
	}
	body, err := json.Marshal(resp)
	if first := resp.Results[0]; r.URL.Path != multiPath && first.Error != nil {
		status = first.Error.Status
		body, err = json.Marshal(first.Error)
	} else if r.URL.Path != multiPath {
		body, err = json.Marshal(appendResponse{first.Appended, first.Pending})
	}
	if err != nil {
		d.t.Error(err)
	}
	w.WriteHeader(status)
	_, _ = w.Write(body) // the client may be gone
}

func (d *fakeDeployment) parse(r *http.Request) (appends []*fakeAppend) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		d.t.Error(err)
	}
	lines := strings.Split(string(bytes.TrimSuffix(body, []byte("\n"))), "\n")
	if q := r.URL.Query(); r.URL.Path != multiPath {
		sequence, _ := strconv.ParseUint(q.Get("sequence"), 10, 64) // a key has none
		return []*fakeAppend{{
			Stream: strings.Split(r.URL.Path, "/")[3], Producer: q.Get("producer") + r.Header.Get("Idempotency-Key"),
			Sequence: sequence, IfLast: q.Get("if_last"), payloads: lines,
		}}
	}
	for len(lines) > 0 {
		a := &fakeAppend{}
		if err := json.Unmarshal([]byte(lines[0]), a); err != nil {
			d.t.Error(err)
		}
		if slices.ContainsFunc(appends, func(other *fakeAppend) bool { return other.Stream == a.Stream }) {
			d.t.Errorf("stream %q appears twice in a request", a.Stream)
		}
		a.payloads, lines = lines[1:1+a.Rows], lines[1+a.Rows:]
		appends = append(appends, a)
	}
	return appends
}

func (d *fakeDeployment) store(r *http.Request, a *fakeAppend) multiResult {
	d.state.Lock()
	defer d.state.Unlock()
	if d.refuse != nil {
		if p := d.refuse(r, a); p != nil {
			return multiResult{Error: p}
		}
	}
	shard := segment.ShardOf(a.Stream, d.shards)
	producer := fmt.Sprint(shard, " ", a.Producer)
	known, found := d.producers[producer]
	switch {
	case !found || a.Producer == "":
	case a.Sequence == known.last.Sequence && a.Stream == known.last.Stream && slices.Equal(a.payloads, known.last.payloads):
		known.result.Repeated = true
		return multiResult{Appended: known.result}
	case a.Sequence != known.last.Sequence+1:
		return multiResult{Error: &Problem{Status: http.StatusConflict, Code: "sequence", Expect: new(known.last.Sequence + 1)}}
	}
	if end := d.ends[a.Stream]; a.IfLast != "" && strings.TrimPrefix(a.IfLast, "none") != end {
		return multiResult{Error: &Problem{Status: http.StatusPreconditionFailed, Code: "condition-failed", Current: end}}
	}
	got := Appended{Stream: a.Stream, Epoch: 1, Shard: shard, Term: 2}.part(segment.Seq(len(d.rows[shard])+1), len(a.payloads))
	for _, payload := range a.payloads {
		d.rows[shard] = append(d.rows[shard], a.Stream+" "+payload)
	}
	d.ends[a.Stream], d.producers[producer] = got.LastToken, fakeProducer{*a, got}
	return multiResult{Appended: got}
}

// rowAt returns the payload of a stream's row, or "" if it has none there.
func (d *fakeDeployment) rowAt(stream string, seq segment.Seq) string {
	d.state.Lock()
	defer d.state.Unlock()
	rows := d.rows[segment.ShardOf(stream, d.shards)]
	if seq == 0 || int(seq) > len(rows) {
		return ""
	}
	return strings.TrimPrefix(rows[seq-1], stream+" ")
}

func (d *fakeDeployment) wantRows(want int) {
	d.t.Helper()
	d.state.Lock()
	defer d.state.Unlock()
	got := 0
	for _, rows := range d.rows {
		got += len(rows)
	}
	if got != want {
		d.t.Errorf("%d rows are stored, want %d", got, want)
	}
}
