package httpapi

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// epochCase is a request, and the text of its refusal if it gets one.
type epochCase struct {
	request string
	rows    int
	refuses string
}

func (s *site) wantEpochCases(cases ...epochCase) {
	s.t.Helper()
	for _, c := range cases {
		method, path, _ := strings.Cut(c.request, " ")
		w := httptest.NewRecorder()
		s.serveWriter(w, httptest.NewRequest(method, s.owner.URL+"/v1/"+path, http.NoBody))
		status := http.StatusOK
		if c.refuses != "" {
			status = http.StatusBadRequest
		}
		body := w.Body.String()
		if w.Code != status || !strings.Contains(body, c.refuses) || strings.Count(body, `"payload"`) != c.rows {
			s.t.Errorf("%+v: status %d, body %s", c, w.Code, body)
		}
	}
}

func TestRequestsWithoutAnEpoch(t *testing.T) {
	s := newSite(t, 1)
	s.served = serverOf(setup{
		Writer: s.writer, Reader: s.reader, Catalog: s.cat, Trimmer: s.cat, Epoch: 1, Shards: 1,
		Streams: streamops.New(s.cat, s.classes, s.reader),
	})
	s.routes.Store(new(s.served.handler()))
	s.append("s", "1", "2", "3", "4", "5", "6")
	s.wantEpochCases(epochCase{request: "GET streams/s/rows?from=5", rows: 2}, epochCase{request: "GET shards/0/rows", rows: 6})
	s.reshard(3) // stays empty
	s.reshard(1)
	s.append("s", "a", "b")
	s.append("new", "c")
	s.wantEpochCases([]epochCase{
		{request: "GET streams/s/rows", rows: 8},
		{request: "GET streams/s/rows?from=5", refuses: "use 1.5 for epoch 1, or 3.5"},
		{request: "GET streams/s/rows?from=5&follow=true", refuses: "1.5"},
		{request: "GET streams/s/rows?after=6", refuses: "1.6"},
		{request: "GET streams/s/rows?after=1.6", rows: 2},
		{request: "GET streams/s/rows?from=1.5", rows: 4},
		{request: "GET streams/s/rows?from=3.5"},
		{request: "GET streams/s/rows?after=7", refuses: "beyond the end"},
		{request: "GET streams/s/rows?from=2", refuses: "1.2"},
		{request: "GET streams/s/rows?from=2&follow=true&limit=1", refuses: "1.2"},
		{request: "GET streams/s/rows?after=3", refuses: "1.3"},
		{request: "GET streams/s/rows?to=1", refuses: "1.1"},
		{request: "GET streams/s/rows?to=3.1", rows: 7},
		{request: "GET streams/s/rows?from=1.2&to=4", refuses: "1.4"},
		{request: "DELETE streams/s?if_last=2", refuses: "1.2"},
		{request: "GET streams/s/rows?to=5&tail=1", refuses: "1.5"},
		{request: "GET streams/new/rows?from=1", rows: 1},
		{request: "GET shards/0/rows", refuses: "epoch=1"},
		{request: "GET shards/0/rows?follow=true&limit=1", refuses: "epoch=1"},
		{request: "GET shards/0/rows?from=5", refuses: "epoch=1"},
		{request: "GET shards/0/rows?from=3.1", rows: 3},
		{request: "GET shards/0/rows?epoch=3", rows: 3},
		{request: "GET shards/0/rows?epoch=1&from=5", rows: 2},
		{request: "GET rows?prefix=", rows: 9},
		{request: "PUT streams/s/cursors/c?to=5", refuses: "1.5"},
		{request: "PUT streams/s/cursors/c?to=2", refuses: "1.2"},
		{request: "POST streams/s/cursors/c/pull?after=5", refuses: "1.5"},
		{request: "PUT shards/0/consumers/c?after=5", refuses: "epoch=1"},
		{request: "PUT shards/0/consumers/c?after=2", refuses: "epoch=1"},
		{request: "PUT shards/0/consumers/c?after=3.2"},
		{request: "PUT shards/0/consumers/c?after=5"}, // it exists
	}...)

	_, err := s.cat.TrimStream(t.Context(), "s", segment.Pos{Epoch: 1, Seq: 4})
	s.must(err)
	s.wantEpochCases(
		epochCase{request: "GET streams/s/rows?from=1", refuses: "use 1.4"},
		epochCase{request: "GET streams/s/rows?after=1", refuses: "use 1.3"},
		epochCase{request: "GET shards/0/rows", refuses: "epoch=1"},
	)
	_, err = s.cat.TrimStream(t.Context(), "s", segment.Pos{Epoch: 1, Seq: 7})
	s.must(err)
	s.wantEpochCases(
		epochCase{request: "GET streams/s/rows?from=1", rows: 2},
		epochCase{request: "GET streams/s/rows?after=6", refuses: "use 3.1"},
		epochCase{request: "GET shards/0/rows", rows: 3},
	)
}

func TestScanNamesTheShardsBeforeAShrink(t *testing.T) {
	s := newSite(t, 2)
	stream := "s"
	for segment.ShardOf(stream, 2) != 1 {
		stream += "x"
	}
	s.append(stream, "a")
	s.reshard(1)
	s.append(stream, "b")
	s.reshard(1)
	s.wantEpochCases(
		epochCase{request: "GET shards/0/rows", refuses: "use shard 1 with --epoch 1"},
		epochCase{request: "GET shards/0/rows", refuses: "shard 0 with --epoch 2"},
		epochCase{request: "GET streams/" + stream + "/rows?from=1", refuses: "1.1 for epoch 1, 2.1 for epoch 2"},
	)
}

func TestReadFromAnOpeningEpochHasNoOldRows(t *testing.T) {
	s := newSite(t, 1)
	s.append("s", "a")
	s.epoch(2, 1, catalog.TopologyOpening)
	s.wantEpochCases(epochCase{request: "GET streams/s/rows?from=2.1"})
}

func TestColdReadRefusesAnEndWithoutEpoch(t *testing.T) {
	s := newSite(t, 1)
	s.append("s", "a")
	s.flush()
	var last error
	for _, err := range s.reader.Rows(t.Context(), "s", segment.Pos{}, segment.Pos{Seq: 1}) {
		last = err
	}
	if !errors.Is(last, catalog.ErrInvalid) {
		t.Errorf("the read ended with %v", last)
	}
}

// movedWriter has lost its shards by the time that a scan reaches the disk.
type movedWriter struct{ broker.Writer }

func (movedWriter) ReadShard(context.Context, segment.Shard, segment.Seq, segment.Seq) iter.Seq2[localtier.ShardRow, error] {
	return func(yield func(localtier.ShardRow, error) bool) {
		yield(localtier.ShardRow{}, &localtier.NotOwnerError{})
	}
}

func TestScanOfAMovedShardIsCompleteOrFails(t *testing.T) {
	s := newSite(t, 1)
	s.append("s", "a")
	s.served.Broker.Serve(movedWriter{s.writer}, s.topo)
	_, rows := s.served.Broker.As(broker.Caller{}).ReadShard(t.Context(), broker.ShardRef{}, broker.Range{})
	for _, want := range []error{localtier.ErrNotOwner, nil} {
		var results []error
		for _, err := range rows {
			results = append(results, err)
		}
		if len(results) != 1 || !errors.Is(results[0], want) {
			t.Errorf("the scan yielded %v, want %v", results, want)
		}
		s.flush()
	}
}
