package topics

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/failovertest"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// containing completes a request for the payloads with a text. It cannot tell for the payload "?".
func containing(text string, q broker.Erase) broker.Erase {
	q.NewMatch = func() erasesearch.Match {
		return func(row *segment.Row, _ bool) erasesearch.Verdict {
			if string(row.Payload) == "?" {
				return erasesearch.Verdict{Doubt: "cannot tell"}
			}
			if !bytes.Contains(row.Payload, []byte(text)) {
				return erasesearch.Verdict{}
			}
			return erasesearch.Verdict{Matches: true, Values: []int{0}}
		}
	}
	q.Values = 1
	return q
}

func (s *Session) mustErase(t *testing.T, q broker.Erase) broker.Erased {
	t.Helper()
	return sitetest.Must(s.caller.Erase(t.Context(), q))(t)
}

// eraseUnchecked expects rows that may match to remain.
func (s *Session) eraseUnchecked(t *testing.T, q broker.Erase) broker.Erased {
	t.Helper()
	got, err := s.caller.Erase(t.Context(), q)
	if !errors.Is(err, broker.ErrUnchecked) {
		t.Fatalf("got %+v, %v; want ErrUnchecked", got, err)
	}
	return got
}

func (w *topicWriter) appendWords(stream, words string) {
	var rows []segment.Row
	for word := range strings.FieldsSeq(words) {
		rows = append(rows, segment.Row{Time: 1, Payload: []byte(word)})
	}
	sitetest.Must(w.Log.Append(w.x.T.Context(), stream, rows, localtier.AckLocal))(w.x.T)
}

// produceKeyed takes a key from the first letter of each word. c may be nil.
func (w *topicWriter) produceKeyed(c *txnClient, words string) {
	for word := range strings.FieldsSeq(words) {
		p := Produce{Topic: "orders", Batch: topic.Batch{Records: make([]topic.Record, 1)}}
		if c != nil {
			p = c.batch(0, 1)
			c.next[0]++
		}
		p.Batch.Records[0].Key, p.Batch.Records[0].Value = []byte(word[:1]), []byte(word)
		w.x.Must(w.store(p))
	}
}

// wantErasedWords compares the stored positions with the rows, which no auditor has removed.
func (x *topicSite) wantErasedWords(stream, want string) {
	x.T.Helper()
	ctx, masks := x.T.Context(), erasure.NewCache(x.Cat)
	epochs := sitetest.Must(x.Cat.Topologies(ctx))(x.T)
	var got []string
	for row, err := range sitetest.Must(coldload.New(x.Cat, x.Classes, coldload.Config{Erasures: erasure.None()}))(x.T).Rows(ctx, stream, segment.Pos{}, segment.Pos{}) {
		x.Must(err)
		chain := segment.Chain{Epoch: row.Epoch, Shard: segment.ShardOf(stream, catalog.EpochIn(epochs, row.Epoch).Shards)}
		if sitetest.Must(masks.Mask(ctx, chain))(x.T).Has(stream, row.Seq) {
			got = append(got, string(row.Payload))
		}
	}
	if strings.Join(got, " ") != want {
		x.T.Fatalf("erased from %s: %q, want %q", stream, got, want)
	}
}

func (x *topicSite) wantOneReceipt(rows uint64) {
	x.T.Helper()
	if all := sitetest.Must(erasure.Receipts(x.T.Context(), x.Cat))(x.T); len(all) != 1 || all[0].Rows != rows {
		x.T.Fatalf("receipts: %+v, want one with %d rows", all, rows)
	}
}

func TestEraseCoversEveryEpochAndUnpublishedRows(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		w := x.start()
		fill := func(words string) {
			for i := range 9 {
				w.appendWords(fmt.Sprint("e/", i), words)
			}
			w.appendWords("elsewhere", words)
		}
		fill("ann1 bob ann2")
		w.Stop()
		x.Reshard(3)
		w = x.start()
		fill("bob ann3")
		w.appendWords("e/0", "?")

		q := containing("ann", broker.Erase{Prefix: new("e/"), Reference: "T-1", DryRun: true})
		if got := w.eraseUnchecked(t, q); got.Rows != 27 || got.Streams != 9 || got.Searched != 46 || got.Receipt.ID != "" {
			t.Fatalf("dry run: %+v", got)
		}
		x.wantErasedWords("e/0", "")
		q.DryRun = false
		got := w.eraseUnchecked(t, q)
		if got.Rows != 27 || got.Unchecked != 1 || got.Sample[0].Stream != "e/0" || got.Receipt.Unchecked != 1 {
			t.Fatalf("%+v", got)
		}
		for i := range 9 {
			x.wantErasedWords(fmt.Sprint("e/", i), "ann1 ann2 ann3")
		}
		x.wantErasedWords("elsewhere", "")
		if again := w.eraseUnchecked(t, q); again.Rows != 0 || again.Receipt.ID != got.Receipt.ID {
			t.Fatalf("repeated: %+v", again)
		}
		x.wantOneReceipt(27)
		for _, r := range sitetest.Must(catalog.AllState(t.Context(), x.Cat, "erasure/"))(t) {
			if bytes.Contains(r.Value, []byte("ann")) || bytes.Contains(r.Value, []byte("e/0")) {
				t.Errorf("%s has a value or a name", r.Key)
			}
		}
	})
}

func TestEraseSearchesEachRowOfALongStreamOnce(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.appendWords("s", "ann")
		w.Stop()
		x.Reshard(2)
		w = x.start()
		w.appendWords("s", strings.Repeat("ann bob ann ", 23_001))
		if got := w.mustErase(t, containing("ann", broker.Erase{Stream: "s"})); got.Rows != 46_003 || got.Searched != 69_004 || got.Values[0].Rows != 46_003 {
			t.Fatalf("%+v", got)
		}
	})
}

func TestEraseByPosition(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.appendWords("s", "a b")
		w.appendWords("between", "x")
		w.appendWords("s", "c d")
		token := segment.Token{Epoch: 1, Term: w.Log.Term(0), Seq: 4}.String()
		refuses := func(q broker.Erase, place string) {
			t.Helper()
			if _, err := w.caller.Erase(t.Context(), q); !errors.Is(err, broker.ErrInvalid) || !strings.Contains(err.Error(), place) {
				t.Fatalf("%v: got %v", q.Positions, err)
			}
		}
		refuses(broker.Erase{Stream: "s", Positions: []string{"1", "1.3"}}, "1.3") // of another stream
		refuses(broker.Erase{Stream: "s", Positions: []string{"1", "9"}}, "1.9")
		x.wantErasedWords("s", "")
		if got := w.mustErase(t, broker.Erase{Stream: "s", Positions: []string{token, "2", "1.2"}}); got.Rows != 2 {
			t.Fatalf("%+v", got)
		}
		if got := w.mustErase(t, broker.Erase{Stream: "s", Positions: []string{"2"}}); got.Rows != 0 || !slices.Equal(got.MissingSample, []string{"1.2"}) {
			t.Fatalf("a position that was erased before: %+v", got)
		}
		x.wantErasedWords("s", "b c")
		x.wantErasedWords("between", "")

		w.create("orders", 2)
		w.produceKeyed(nil, "a0 a1 a2 a3")
		refuses(broker.Erase{Topic: "orders", Positions: []string{"0:1", "0:4"}}, "0:4")
		refuses(broker.Erase{Topic: "orders", Positions: []string{"0:1", "1:0"}}, "1:0")
		w.mustErase(t, broker.Erase{Topic: "orders", Positions: []string{"0:1", "0:3"}})
		for _, erased := range []string{"0:1", "0:3"} {
			if got := w.mustErase(t, broker.Erase{Topic: "orders", Positions: []string{erased}}); got.Missing != 1 {
				t.Fatalf("%s: %+v", erased, got)
			}
		}
		refuses(broker.Erase{Topic: "orders", Positions: []string{"0:4"}}, "0:4")
		x.wantErasedWords(orders0Stream, "a1 a3") // the topic is not compacted
	})
}

func TestEraseNeverMakesAnOlderValueCurrent(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		sitetest.Must(w.CreateTopic(t.Context(), NewTopic{Name: "orders", Partitions: 1, Configs: map[string]string{topic.PolicyConfig: "compact"}}))(t)
		w.produceKeyed(nil, "a1 b1 c1 d1 e1 f1 g1 a2X b2X b3 c2X d2X g2X")
		committed, aborted, open := x.txnClient(1), x.txnClient(2), x.txnClient(3)
		for _, c := range []*txnClient{committed, aborted, open} {
			c.begin(w, 1)
		}
		w.produceKeyed(aborted, "c3 e2X")
		w.produceKeyed(open, "d3 f2X")
		w.produceKeyed(committed, "g3")
		committed.commit()
		aborted.abort()
		if got := w.mustErase(t, containing("X", broker.Erase{Topic: "orders"})); got.Rows != 7 || got.Superseded != 4 {
			t.Fatalf("%+v", got)
		}
		x.wantErasedWords(orders0Stream, "a1 c1 d1 f1 a2X b2X c2X d2X g2X e2X f2X")

		w.mustErase(t, broker.Erase{Topic: "orders", Positions: []string{"0:9"}})
		x.wantErasedWords(orders0Stream, "a1 b1 c1 d1 f1 a2X b2X b3 c2X d2X g2X e2X f2X")
	})
}

func TestEraseFindsCleanedValuesThatASlotStillHas(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		sitetest.Must(w.CreateTopic(t.Context(), NewTopic{Name: "orders", Partitions: 1, Configs: map[string]string{topic.PolicyConfig: "compact"}}))(t)
		w.produceKeyed(nil, "c1 a1X b1 d1 a2 b2X d2")
		x.Must(w.Log.Flush(t.Context()))
		x.keepOnly(1, 1<<20, []int64{0, 4, 5, 6})
		if got := w.mustErase(t, containing("X", broker.Erase{Topic: "orders"})); got.Rows != 2 || got.Superseded != 1 || got.Values[0].Rows != 2 {
			t.Fatalf("%+v", got)
		}
		var left []string
		for row, err := range sitetest.Must(coldload.New(x.Cat, x.Classes, coldload.Config{}))(t).Scan(t.Context(), segment.Chain{Epoch: 1}, 0) {
			x.Must(err)
			left = append(left, string(row.Payload))
		}
		if got := strings.Join(left, " "); got != "c1 d1 a2 d2" {
			t.Fatalf("the shard has %s", got)
		}
	})
}

func TestEraseCoversTheMirroredRowsOfADeadOwner(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.EnableMirror()
		w := x.start()
		sitetest.Must(w.Log.Append(t.Context(), "s", []segment.Row{{Payload: []byte("ann")}, {Payload: []byte("bob")}}, localtier.AckMirrored))(t)
		w.Kill()
		x.start().mustErase(t, containing("ann", broker.Erase{Stream: "s"}))
		x.wantErasedWords("s", "ann")
	})
}

func TestEraseReportsDamageAndContinues(t *testing.T) {
	for name, damage := range map[string]func(x *topicSite, key string){
		"lost": func(x *topicSite, key string) { sitetest.Must(x.Bucket.Delete(x.T.Context(), []string{key}))(x.T) },
		"corrupt": func(x *topicSite, key string) {
			x.Bucket.Tamper(key, func(body []byte) []byte { return make([]byte, len(body)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w := x.start()
				for range 3 {
					w.appendWords("e/1", "ann bob")
					w.appendWords("e/2", "ann bob")
					x.Must(w.Log.Flush(t.Context()))
				}
				bad := x.refsOf("e/1")[1]
				damage(x, bad.Key)
				got := w.eraseUnchecked(t, containing("ann", broker.Erase{Prefix: new("e/")}))
				if got.Rows != 4 || got.Searched != 8 || got.Unchecked != 4 || got.Sample[0].First != bad.FirstPos() || got.Sample[0].Last != bad.LastPos() {
					t.Fatalf("%+v", got)
				}
			})
		})
	}
}

func TestEraseRefusals(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.appendWords("s", "ann")
		sitetest.Must(w.CreateTopic(t.Context(), NewTopic{Name: "orders", Partitions: 1, Configs: map[string]string{"deletion.protection": "true"}}))(t)
		refuses := func(s *Session, kind error, q broker.Erase) {
			t.Helper()
			x.Want(sitetest.ErrOf(s.caller.Erase(t.Context(), containing("ann", q))), kind)
		}
		refuses(w.Session, broker.ErrNoStream, broker.Erase{Stream: "none"})
		refuses(w.Session, broker.ErrNoTopic, broker.Erase{Topic: "none"})
		refuses(w.Session, broker.ErrInvalid, broker.Erase{Prefix: new("orders")})
		refuses(w.Session, broker.ErrInvalid, broker.Erase{Prefix: new("misspelt/")})
		refuses(w.Session, broker.ErrInvalid, broker.Erase{Stream: "s", Topic: "orders"})
		refuses(w.Session, broker.ErrInvalid, broker.Erase{Topic: "orders", Positions: []string{"1:0"}})
		refuses(w.Session, streamops.ErrInvalid, broker.Erase{Stream: "s", HasKeys: true})
		refuses(w.Session, streamops.ErrProtected, broker.Erase{Topic: "orders"})
		refuses(w.Session, streamops.ErrProtected, broker.Erase{Stream: orders0Stream})
		refuses(w.Session, streamops.ErrProtected, broker.Erase{Prefix: new("")})
		if got := w.mustErase(t, containing("ann", broker.Erase{Prefix: new(""), DryRun: true})); got.Rows != 1 || got.Refusal == "" {
			t.Fatalf("a dry run under protection: %+v", got)
		}
		refuses(x.command(), localtier.ErrNotOwner, broker.Erase{Stream: "s"})

		w.appendWords("s", "ann")
		w.Kill()
		time.Sleep(time.Hour)
		refuses(x.command(), broker.ErrUnpublished, broker.Erase{Stream: "s"})
		if records := sitetest.Must(catalog.AllState(t.Context(), x.Cat, "erasure/"))(t); len(records) > 0 {
			t.Fatalf("a refusal has stored %s", records[0].Key)
		}
		if got := x.start().eraseUnchecked(t, containing("ann", broker.Erase{Stream: "s"})); got.Unchecked != 1 {
			t.Fatalf("the failover is not reported: %+v", got)
		}
	})
}

func TestEraseSurvivesAFailoverAtEachCall(t *testing.T) {
	sweepFailovers(t, func(ctx context.Context, x *topicSite, _ *failovertest.Failover) {
		w := x.start()
		w.appendWords("s", "ann1 bob ann2")
		x.Must(w.Log.Flush(x.T.Context()))
		got, err := w.caller.Erase(ctx, containing("ann", broker.Erase{Stream: "s"}))
		if x.needsRebuild() {
			return
		}
		x.Must(err)
		if got.Rows != 2 {
			x.T.Fatalf("%+v", got)
		}
		x.wantErasedWords("s", "ann1 ann2")
		x.wantOneReceipt(2)
	})
}

func TestEraseContinuesAfterAKillAtEachCall(t *testing.T) {
	effort.Long(t)
	for calls, killed := 0, true; killed; calls++ {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			w.appendWords("s", "ann1 bob ann2")
			w.Stop()
			healthy := x.Cat
			var left atomic.Int64
			left.Store(math.MaxInt64)
			x.Cat = verbs.Around(healthy, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
				if left.Add(-1) < 0 {
					return catalog.ErrUnavailable
				}
				return do(ctx)
			})
			doomed, q := x.command(), containing("ann", broker.Erase{Stream: "s", Reference: "T-1"})
			left.Store(int64(calls))
			_, _ = doomed.caller.Erase(t.Context(), q) // its process is gone
			killed, x.Cat = left.Load() < 0, healthy
			x.command().mustErase(t, q)
			x.Rebuild(false)
			x.wantErasedWords("s", "ann1 ann2")
			x.wantOneReceipt(2)
		})
	}
}
