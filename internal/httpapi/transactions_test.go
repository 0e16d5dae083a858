package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const partition = "topics/t/0"

// transaction plays a coordinator and a producer for one partition.
type transaction struct {
	txn.Producer
	site   *site
	stream string
}

func (s *site) enableTopics() {
	prefix, err := topic.RecordPrefix(s.t.Context(), s.cat, "")
	s.must(err)
	s.writer.Topics().Prefix().Set(prefix)
}

func (s *site) begin(id, stream string) *transaction {
	x := &transaction{txn.Producer{Identity: txn.Identity{ID: id}, Timeout: time.Hour}, s, stream}
	name, index, _ := topic.DefaultPrefix.Parse(stream)
	published, _ := s.cat.Stream(s.t.Context(), stream) // it may not exist yet
	x.change(func(u *txn.Update) {
		u.Begin(&x.Producer)
		x.Topics = []txn.Topic{{Name: name, After: map[int32]segment.Pos{index: published.Last}}}
	})
	return x
}

func (x *transaction) change(edit func(*txn.Update)) {
	x.site.must(txn.Change(x.site.t.Context(), x.site.cat, txn.LaneOf(x.ID), func(_ context.Context, u *txn.Update) error {
		edit(u)
		u.Put(&x.Producer)
		return nil
	}))
}

func (x *transaction) write(values string) *transaction {
	b := topic.Batch{Transaction: uint64(x.Number)}
	for value := range strings.FieldsSeq(values) {
		b.Records = append(b.Records, topic.Record{Value: []byte(value), Time: time.Now().UnixNano()})
	}
	pending, err := x.site.writer.Topics().Enqueue(x.site.t.Context(), x.stream, "", b)
	x.site.must(err)
	_, err = pending.Wait(x.site.t.Context())
	x.site.must(err)
	return x
}

func (x *transaction) abort() { x.change(func(u *txn.Update) { u.Abort(&x.Producer) }) }

func (x *transaction) commit() { x.change(func(u *txn.Update) { u.Commit(&x.Producer) }) }

// rowsText joins the payloads and any error.
func rowsText(rows iter.Seq2[broker.Row, error]) string {
	var words []string
	for row, err := range rows {
		if err != nil {
			row.Payload = []byte(problemOf(err).Code)
		}
		words = append(words, string(row.Payload))
	}
	return strings.Join(words, " ")
}

// committedSite reads a partition from one source.
type committedSite struct {
	*mirroredSite
	*broker.Session
	publishes bool
}

func fromEachSource(t *testing.T, test func(*testing.T, *committedSite)) {
	t.Parallel()
	for _, source := range []string{"disk", "mirror", "bucket"} {
		t.Run(source, func(t *testing.T) {
			withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
				if s.enableTopics(); source == "disk" {
					s.broker.Serve(s.writer, s.topo)
				}
				test(t, &committedSite{s, s.broker.As(broker.Caller{}), source == "bucket"})
			})
		})
	}
}

func (s *committedSite) settle() {
	if s.publishes {
		s.flush()
		time.Sleep(broker.DefaultFollowPoll)
	}
	time.Sleep(250 * time.Millisecond)
	synctest.Wait()
}

func (s *committedSite) plain(value string) { s.appendAs(localtier.AckMirrored, partition, value) }

func (s *committedSite) want(rows iter.Seq2[broker.Row, error], want string) {
	s.t.Helper()
	if got := rowsText(rows); got != want {
		s.t.Errorf("got %q, want %q", got, want)
	}
}

func (s *committedSite) read(r broker.Range) iter.Seq2[broker.Row, error] {
	_, rows := s.Read(s.t.Context(), partition, r)
	return rows
}

// background returns a check of the rows that have arrived since its last call.
func (s *committedSite) background(rows iter.Seq2[broker.Row, error]) func(want string) {
	arrived := make(chan string, 100)
	go func() {
		for row, err := range rows {
			arrived <- rowsText(func(yield func(broker.Row, error) bool) { yield(row, err) })
		}
	}()
	synctest.Wait()
	return func(want string) {
		s.t.Helper()
		var got []string
		for s.settle(); len(arrived) > 0; {
			got = append(got, <-arrived)
		}
		if strings.Join(got, " ") != want {
			s.t.Errorf("%q arrived, want %q", got, want)
		}
	}
}

func (s *committedSite) follower(r broker.Range) func(want string) {
	return s.background(s.FollowRows(s.t.Context(), partition, r, func(broker.Start) {}))
}

func TestReadsReturnCommittedRows(t *testing.T) {
	fromEachSource(t, func(t *testing.T, s *committedSite) {
		first := s.begin("first", partition).write("a b")
		s.settle()
		s.want(s.read(broker.Range{}), "")
		s.want(s.read(broker.Range{FromEnd: true, Tail: 1}), "")
		first.commit()
		s.begin("many", partition).write(strings.Repeat("x ", 600)).abort()
		s.plain("c")
		s.begin("one", partition).write("x").abort()
		open := s.begin("open", partition).write("d")
		s.plain("e")
		s.plain("f")
		last := s.appendAs(localtier.AckMirrored, "topics/t/1", "other")
		s.settle()

		for want, r := range map[string]broker.Range{
			"a b c": {}, "a": {Limit: 1}, "c": {FromEnd: true, Tail: 1}, "b c": {FromEnd: true, Tail: 2},
			"a b c open-transaction": {To: last.Pos()}, "b": {FromEnd: true, Tail: 2, Limit: 1, To: last.Pos()},
		} {
			s.want(s.read(r), want)
		}
		for _, r := range []broker.Range{{Limit: 3}, {Limit: 4}, {FromEnd: true, Tail: 9}, {Since: time.Unix(1, 0), Limit: 3}} {
			s.want(s.read(r), "a b c")
		}
		_, shard := s.ReadShard(t.Context(), broker.ShardRef{}, broker.Range{Limit: 6})
		s.want(shard, "published a b c")
		s.want(s.ReadPrefix(t.Context(), broker.PrefixRead{Prefix: "topics/", Published: true, Limit: 4}), "a b c other")
		for seq, want := range map[segment.Seq]check.Situation{2: check.IsLive, 5: check.IsAborted, last.Seq - 3: check.IsUncommitted} {
			x := check.Explainer{Catalog: s.cat, Classes: s.classes}
			if e, err := x.Row(t.Context(), check.RowQuestion{Stream: partition, Pos: segment.Pos{Epoch: 1, Seq: seq}}); err != nil || e.Situation != want {
				t.Errorf("row %d: %+v, %v; want %s", seq, e, err, want)
			}
		}

		open.commit()
		s.want(s.read(broker.Range{To: last.Pos()}), "a b c d e f")
		s.want(s.read(broker.Range{FromEnd: true, Tail: 4}), "c d e f")
	})
}

func TestTailOfATrimmedOpenTransaction(t *testing.T) {
	fromEachSource(t, func(t *testing.T, s *committedSite) {
		s.plain("a")
		s.flush()
		open := s.begin("open", partition).write("b c d")
		s.flush()
		_, err := s.cat.TrimStream(t.Context(), partition, segment.Pos{Epoch: 1, Seq: 4})
		s.must(err)
		s.want(s.read(broker.Range{FromEnd: true, Tail: 1}), "")
		follower := s.follower(broker.Range{FromEnd: true, Tail: 1})
		open.commit()
		follower("c d")
	})
}

func TestFollowersWaitForTransactions(t *testing.T) {
	fromEachSource(t, func(t *testing.T, s *committedSite) {
		s.plain("a")
		all := s.follower(broker.Range{})
		first, second := s.begin("first", partition).write("b"), s.begin("second", partition).write("x")
		s.plain("c")
		all("a")
		now, limited := s.follower(broker.Range{FromEnd: true}), s.follower(broker.Range{FromEnd: true, Tail: 1, Limit: 3})
		first.write("d").commit()
		all("b")
		time.Sleep(2 * feed.HeartbeatEvery)
		second.abort()
		all("c d")
		now("b c d")
		limited("a b c")

		third := s.begin("third", partition).write("e")
		s.append(partition, "maybe-lost")
		all("")
		s.takeover(s.publishes)
		third.write("f").commit()
		s.publishes = true
		s.settle()
		s.Session = s.served.Broker.As(broker.Caller{})
		all(strings.TrimPrefix(rowsText(s.read(broker.Range{})), "a b c d "))
	})
}

func TestCursorsAndTransactions(t *testing.T) {
	fromEachSource(t, func(t *testing.T, s *committedSite) {
		ctx, id := t.Context(), streamops.CursorID{Stream: partition, Name: "c"}
		s.begin("first", partition).write("x x x").abort()
		s.settle()
		s.want(s.PullCursor(ctx, id, broker.Range{Limit: 1}, 0), "")
		s.expect("GET /v1/cursors", "", http.StatusOK, `"lag":0`)

		s.begin("second", partition).write("x").abort()
		open := s.begin("open", partition).write("a")
		s.plain("b")
		waiting := s.background(s.PullCursor(ctx, id, broker.Range{Limit: 2}, time.Minute))
		waiting("")
		s.expect("GET /v1/cursors", "", http.StatusOK, `"lag":2`)
		if s.Owns(s.ChainOf(partition)) {
			if next, err := s.ResetCursor(ctx, id, broker.Position{Pos: streamops.End}); err != nil || next.Seq != 6 {
				t.Errorf("reset to the end: %s, %v; want the open row", next, err)
			}
		}
		open.commit()
		waiting("a b")
	})
}

func TestAckPassesTrailingAbortedRows(t *testing.T) {
	fromEachSource(t, func(t *testing.T, s *committedSite) {
		ctx, id := t.Context(), streamops.CursorID{Stream: partition, Name: "c"}
		ack := func(seq segment.Seq, lag string) {
			_, err := s.AckCursor(ctx, id, broker.Position{Pos: segment.Pos{Epoch: 1, Seq: seq}})
			s.must(err)
			s.expect("GET /v1/cursors", "", http.StatusOK, `"lag":`+lag)
		}
		s.begin("id", partition).write("a b").commit()
		s.begin("id", partition).write("x x").abort()
		open := s.begin("open", partition).write("c")
		s.begin("id", partition).write("x").abort()
		s.settle()
		s.want(s.PullCursor(ctx, id, broker.Range{Limit: 9}, 0), "a b")
		ack(2, "2") // b and c
		ack(3, "1")
		open.commit()
		s.want(s.PullCursor(ctx, id, broker.Range{Limit: 1}, 0), "c")
		ack(6, "0")

		s.flush()
		_, err := s.cat.TrimStream(ctx, partition, segment.Pos{Epoch: 1, Seq: 8})
		s.must(err)
		s.plain("d")
		s.settle()
		s.want(s.PullCursor(ctx, id, broker.Range{Limit: 9}, 0), "d")
	})
}

func TestShardConsumersAndTransactions(t *testing.T) {
	t.Parallel()
	withMirroredSite(t, 1, func(t *testing.T, m *mirroredSite) {
		m.enableTopics()
		ctx, s := t.Context(), &committedSite{mirroredSite: m, Session: m.served.Broker.As(broker.Caller{})}
		_, err := s.writer.CreateConsumer(ctx, 0, "c", 1)
		s.must(err)
		s.begin("first", partition).write("x x x").abort()
		open := s.begin("open", partition).write("a")
		s.want(s.PullConsumer(ctx, broker.ShardRef{}, "c", 1, 0), "")
		if k, err := s.Consumer(ctx, broker.ShardRef{}, "c"); err != nil || k.Lag != 1 {
			t.Errorf("%+v, %v; want a lag of the open row", k, err)
		}

		s.reshard(1)
		s.enableTopics()
		s.Session = s.Renew()
		s.plain("b")
		waiting := s.background(s.PullConsumer(ctx, broker.ShardRef{}, "c", 5, time.Minute))
		waiting("")
		s.want(s.ReadPrefix(ctx, broker.PrefixRead{Prefix: "topics/"}), "")
		s.want(s.read(broker.Range{FromEnd: true, Tail: 1}), "")
		open.commit()
		waiting("a")
	})
}

// A slow reader can hold a row in memory until its abort is forgotten.
func TestSlowReadersMissNoAbort(t *testing.T) {
	t.Parallel()
	for name, read := range map[string]func(*committedSite) iter.Seq2[broker.Row, error]{
		"stream": func(s *committedSite) iter.Seq2[broker.Row, error] { return s.read(broker.Range{}) },
		"prefix": func(s *committedSite) iter.Seq2[broker.Row, error] {
			return s.ReadPrefix(s.t.Context(), broker.PrefixRead{Prefix: "topics/", Published: true})
		},
		"follower": func(s *committedSite) iter.Seq2[broker.Row, error] {
			return s.FollowRows(s.t.Context(), partition, broker.Range{Limit: 2}, func(broker.Start) {})
		},
	} {
		withMirroredSite(t, 1, func(t *testing.T, m *mirroredSite) {
			m.enableTopics()
			s := &committedSite{mirroredSite: m, Session: m.broker.As(broker.Caller{})}
			kept := s.begin("id", partition).write("a")
			kept.commit()
			kept.change(func(u *txn.Update) { u.Head.Forgotten = kept.Number }) // so this row is read twice
			late := s.begin("id", partition).write("x")
			s.flush()
			got := rowsText(func(yield func(broker.Row, error) bool) {
				for row, err := range read(s) {
					if yield(row, err) && string(row.Payload) == "a" {
						_, err := s.cat.DeleteStream(t.Context(), partition)
						s.must(err)
						late.change(func(u *txn.Update) { u.Abort(&late.Producer); u.Forget(late.Number) })
					}
				}
			})
			if strings.TrimSuffix(got, " deleted") != "a" {
				t.Errorf("%s: %q", name, got)
			}
		})
	}
}

func TestOnlyPartitionsHaveTransactions(t *testing.T) {
	fromEachSource(t, func(t *testing.T, s *committedSite) {
		rows := topic.Rows([]topic.Record{{Transaction: 77, Value: []byte("a")}}, nil)
		_, err := s.writer.AppendWith(t.Context(), "other/t/0", rows, localtier.AppendOptions{Ack: localtier.AckMirrored})
		s.must(err)
		s.settle()
		_, got := s.Read(t.Context(), "other/t/0", broker.Range{})
		s.want(got, "a")
	})
}

// cutResponses removes the end marker of a read that stopped at an open transaction.
type cutResponses struct{ http.RoundTripper }

func (c cutResponses) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body)
	err = errors.Join(err, resp.Body.Close())
	resp.Body = io.NopCloser(strings.NewReader(strings.TrimSuffix(string(body), openEndLine)))
	return resp, err
}

// newTransactionPeers returns a writer, and a partition that another one owns.
func newTransactionPeers(t *testing.T) (_ *peer, stream string) {
	a, b := newPeerPair(t)
	a.site.enableMirror()
	b.restart(1)
	a.site.writer = b.writer
	a.site.enableTopics()
	return a, partitionOnShard1("t")
}

func partitionOnShard1(name string) string {
	for i := 0; ; i++ {
		if stream := fmt.Sprintf("topics/%s/%d", name, i); segment.ShardOf(stream, 2) == 1 {
			return stream
		}
	}
}

func TestTransactionsThroughAnotherWriter(t *testing.T) {
	t.Parallel()
	a, stream := newTransactionPeers(t)
	path := streamPath(stream) + "/rows"
	followers := []*following{mustFollow(t, a.URL, path, nil), mustFollow(t, a.URL, "/v1/shards/1/rows", nil)}
	aborted, open := a.site.begin("a/b", stream).write("x"), a.site.begin("open", stream).write("a")
	followers = append(followers, mustFollow(t, a.URL, path, url.Values{"from": {"now"}}))

	abort := "DELETE /v1/transactions?id=a/b&number="
	a.expect("GET /v1/transactions", "", http.StatusOK, fmt.Sprintf(`"id":"a/b","number":"%d"`, aborted.Number))
	a.expect(abort, "", http.StatusBadRequest, "number")
	a.expect(abort+fmt.Sprint(open.Number), "", http.StatusNotFound, "no-such-transaction")
	a.expect(abort+fmt.Sprint(aborted.Number), "", http.StatusOK, "")
	a.expect("GET /v1/transactions?id=a/b", "", http.StatusNotFound, "no-such-transaction")
	a.expect("GET "+path+"?to=2", "", http.StatusConflict, "open-transaction")
	open.commit()
	for _, f := range followers {
		mustNext(t, f, "a")
	}
}

func TestPrefixReadPassesNoTransactionWhenTheOwnerFails(t *testing.T) {
	t.Parallel()
	a, stream := newTransactionPeers(t)
	other := partitionOnShard1("u")
	a.site.begin("open", stream).write("x")
	a.site.append(other, "a")
	a.site.appendAs(localtier.AckMirrored, stream, "later")
	a.remote.Transport = cutResponses{a.remote.Transport}
	if got, p := readPrefix(t, a.served, url.Values{"prefix": {"topics/"}}); p == nil || !got.equal(payloads{other: {"a"}}) {
		t.Errorf("%v, %+v", got, p)
	}
}

func TestReadsReportAnOpenTransaction(t *testing.T) {
	t.Parallel()
	a, stream := newTransactionPeers(t)
	a.site.append(stream, strings.Repeat("a", 2*bulkBytes)) // sends the headers early
	open := a.site.begin("open", stream).write("b")
	path := streamPath(stream) + "/rows"
	reads := []string{path, path + "?tail=1", path + "?from=2", "/v1/shards/1/rows", "/v1/rows?prefix=topics/"}
	for _, read := range reads {
		a.expect("GET "+read, "", http.StatusOK, openEndLine, endMarkerHeader, "true")
	}
	a.expect("GET "+path+"?limit=1", "", http.StatusOK, endLine, endMarkerHeader, "true")
	for query, early := range map[string]bool{"": false, "?format=raw": false, "?tail=1": true, "?from=2": true} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, a.URL+path+query, nil)
		a.site.must(err)
		resp, err := a.Client().Do(r)
		a.site.must(err)
		_, err = io.Copy(io.Discard, resp.Body)
		a.site.must(errors.Join(err, resp.Body.Close()))
		if resp.Trailer.Get(openTransactionHeader) != "true" || early && resp.Header.Get(openTransactionHeader) != "true" {
			t.Errorf("%q: headers %v, trailers %v", query, resp.Header, resp.Trailer)
		}
	}
	open.commit()
	for _, read := range reads {
		a.expect("GET "+read, "", http.StatusOK, endLine, endMarkerHeader, "true")
	}
}
