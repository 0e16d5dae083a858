package exportsource

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// reader is a Source or a Remote.
type reader interface {
	Read(ctx context.Context, q Query, c *Cursor, h Handler) (Result, error)
}

// team authorises every caller for some prefixes.
type team access.Prefixes

func (t team) Authorize(string, string) (access.Rights, error) {
	return access.Rights{Name: "team", Limits: access.Limits{Streams: access.Prefixes(t)}}, nil
}

func (team) NoteRefusal(_, _, _ string) {}

// server calls Serve without HTTP, and keeps what it sends.
type server struct {
	session  *broker.Session
	requests int
	sent     []byte
}

func (s *site) server(limits team) *server {
	b := sitetest.Must(broker.New(s.Node(nil), broker.RoleReader, broker.Options{Tokens: limits}))(s.T)
	b.Serve(nil, s.Newest())
	return &server{session: b.As(broker.Caller{})}
}

func (s *server) transport(ctx context.Context, request []byte) iter.Seq2[[]byte, error] {
	s.requests++
	return func(yield func([]byte, error) bool) {
		gone := false
		err := Serve(ctx, s.session, request, func(message []byte) error {
			s.sent = append(s.sent, message...)
			if gone = gone || !yield(message, nil); gone {
				return errKilled
			}
			return nil
		})
		if err != nil && !gone {
			yield(nil, err)
		}
	}
}

// remote does not wait for uploads.
func (s *server) remote() *Remote {
	return &Remote{transport: s.transport, deployment: s.session.Deployment()}
}

// onBothSources runs a test with direct access, and through a server.
func onBothSources(t *testing.T, shards uint32, test func(*site)) {
	for name, throughServer := range map[string]bool{"direct": false, "server": true} {
		t.Run(name, func(t *testing.T) {
			onSite(t, shards, func(s *site) {
				s.throughServer = throughServer
				test(s)
			})
		})
	}
}

func TestServerShowsOnlyTheTeamsStreams(t *testing.T) {
	onSite(t, 2, func(s *site) {
		ctx := s.T.Context()
		var idle []string
		for i := range 200 {
			idle = append(idle, fmt.Sprint("logs/a/", i))
		}
		s.publish(append(idle, "logs/secret/1", "logs/secret/2", "logs/z/1", "other")...)
		server := s.server(team{"logs/a/", "logs/z/", "metrics/"})
		q := Query{Prefix: "logs/"}
		remote, prepared, err := Connect(ctx, server.transport, q)
		s.Must(err)
		q.LimitedTo = prepared.LimitedTo
		var c Cursor
		read := func(want int) {
			rows, refuse := 0, errors.New("another team's change was reported")
			server.requests = 0
			sitetest.Must(remote.Read(ctx, q, &c, Handler{
				Row: func(*Row) error { rows++; return nil }, Lost: func([]Loss) error { return refuse }, Stale: func([]Stale) error { return refuse },
			}))(s.T)
			if rows != want || server.requests != 1 || c.Streams.len() != 201 {
				s.T.Errorf("%d rows of %d streams in %d requests, want %d of 201 in one", rows, c.Streams.len(), server.requests, want)
			}
		}
		read(201)
		s.publish("logs/secret/1", "logs/secret/2", "logs/a/7")
		s.delete("logs/secret/1")
		s.forget("logs/secret/2")
		read(1)
		if bytes.Contains(server.sent, []byte("secret")) {
			s.T.Error("a response names another team's stream")
		}

		for _, refused := range []Query{{Prefix: "logs/secret/"}, {Topic: "missing"}, {Prefix: "logs/"}, {Prefix: "logs/", LimitedTo: []string{"logs/secret/"}}} {
			s.Want(sitetest.ErrOf(remote.Start(ctx, refused)), access.ErrLimited)
		}
		foreign := &Cursor{Known: map[string]segment.Pos{"logs/secret/2": {Epoch: 1, Seq: 1}}}
		s.Want(sitetest.ErrOf(remote.Read(ctx, q, foreign, Handler{})), errForeignStream)
		remote.deployment[0]++
		s.Want(sitetest.ErrOf(remote.Start(ctx, q)), broker.ErrInvalid)
	})
}

func TestServerBoundsTheTablesOfACursor(t *testing.T) {
	streams := &table{}
	streams.add(&entry{Stream: catalog.Stream{Name: strings.Repeat("a", 60)}})
	text, err := streams.MarshalText()
	if err != nil {
		t.Fatal(err)
	}
	budget := tableBudget(100)
	_, first := budget.parse(string(text))
	_, second := budget.parse(string(text))
	if first != nil || !errors.Is(second, errLargeTable) {
		t.Errorf("got %v and %v, want only the second table refused", first, second)
	}
}

func FuzzCallersRequest(f *testing.F) {
	for _, cursor := range []string{
		`{"chains":[{"epoch":1,"next":3,"streams":{"a":{"next":1}}}],"known":{"a":"1.2"}}`,
		`{"chains":[null]}`, `{"chains":[{"next":1,"streams":{"a":null}}]}`, `{"chains":[{"next":1,"streams":{"":{"next":1}}}]}`, `{"streams":"AA=="}`,
	} {
		f.Add([]byte(`{"version":2,"step":"read","cursor":` + cursor + `}`))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		req, err := parseRequest(body)
		if err != nil {
			return
		}
		c, err := parseCallersCursor(req.Cursor, nil)
		if err != nil {
			return
		}
		for _, at := range c.Chains {
			at.finish(at.Next, 0, nil)
		}
		text, err := json.Marshal(c)
		if err != nil {
			return // a time can be out of range
		}
		if _, err := parseCallersCursor(text, nil); err != nil {
			t.Errorf("%s was accepted, but not as %s: %v", req.Cursor, text, err)
		}
	})
}

func decodeAll(data []byte) (rows []Row, _ error) {
	err := new(Row).DecodeEach(data, func(r *Row) error {
		rows = append(rows, *r)
		rows[len(rows)-1].Headers = append([]topic.Header(nil), r.Headers...)
		return nil
	})
	return rows, err
}

func encodeAll(rows []Row) (data []byte) {
	previous := ""
	for i := range rows {
		data, previous = rows[i].Append(data, previous), rows[i].Stream
	}
	return data
}

func FuzzRows(f *testing.F) {
	rows := []Row{
		{Stream: "a", Pos: segment.Pos{Epoch: 1<<32 - 1, Seq: 1<<64 - 1}, Shard: 7, Time: -1, Payload: []byte{}},
		{Stream: "t", InTopic: true, Partition: 3, Offset: -1, Key: []byte{}, Headers: []topic.Header{{Key: "null"}, {Value: []byte{}}}},
		{Stream: "t", Payload: []byte("x")},
	}
	data := encodeAll(rows)
	if got, err := decodeAll(data); err != nil || !reflect.DeepEqual(got, rows) {
		f.Fatalf("got %+v (%v), want %+v", got, err, rows)
	}
	f.Add(data)
	f.Add(slices.Clone(data[:len(data)-1]))
	f.Fuzz(func(t *testing.T, data []byte) {
		once, _ := decodeAll(data) // the rows before an error count too
		if twice, err := decodeAll(encodeAll(once)); err != nil || !reflect.DeepEqual(once, twice) {
			t.Errorf("%+v became %+v (%v)", once, twice, err)
		}
	})
}
