package topics

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// txnClient is a transactional producer of the topic orders, and its coordinator in another process.
type txnClient struct {
	txn.Producer
	x     *topicSite
	next  map[int32]int32
	codec records.Codec
	value []byte
}

func (x *topicSite) txnClient(id int64) *txnClient {
	p := txn.Producer{Identity: txn.Identity{ID: fmt.Sprint("client-", id), ProducerID: id}, Timeout: time.Hour}
	return &txnClient{Producer: p, x: x, next: map[int32]int32{}, value: []byte("value")}
}

func (c *txnClient) change(edit func(*txn.Update)) {
	c.x.Must(txn.Change(c.x.T.Context(), c.x.Cat, txn.LaneOf(c.ID), func(_ context.Context, u *txn.Update) error {
		edit(u)
		u.Put(&c.Producer)
		return nil
	}))
}

// begin adds the first partitions to the open transaction, or to a new one.
func (c *txnClient) begin(w *topicWriter, partitions int32) {
	t := txn.Topic{Name: "orders", ID: sitetest.Must(w.Definition(c.x.T.Context(), "orders"))(c.x.T).ID, After: map[int32]segment.Pos{}}
	for i := range partitions {
		stream, _ := c.x.Cat.Stream(c.x.T.Context(), ordersStream(i)) // it may have no rows
		t.After[i] = stream.Last
	}
	c.change(func(u *txn.Update) {
		if c.Topics = []txn.Topic{t}; c.State != txn.Ongoing {
			u.Begin(&c.Producer)
		}
	})
}

func (c *txnClient) abort() { c.change(func(u *txn.Update) { u.Abort(&c.Producer) }) }

func (c *txnClient) commit() {
	c.change(func(u *txn.Update) {
		u.Head.Open = slices.DeleteFunc(u.Head.Open, func(r txn.Running) bool { return r.Number == c.Number })
		c.State, c.Topics = txn.CompleteCommit, nil
	})
}

// batch returns the next one, with acks=1.
func (c *txnClient) batch(partition int32, n int) Produce {
	b := topic.Batch{Producer: &topic.Producer{ID: c.ProducerID, Epoch: c.Epoch, Sequence: c.next[partition]}}
	if b.Records = slices.Repeat([]topic.Record{{Time: records.Millis(time.Now().UnixNano()) * 1e6, Value: c.value}}, n); c.codec != records.Uncompressed {
		b.Packed = recordstest.Pack(c.codec, n, func(i int) records.Record { return records.Record(b.Records[i]) })
	}
	return Produce{Topic: "orders", Partition: partition, Batch: b, TransactionalID: c.ID}
}

// send is one request with n records for each of the first partitions.
func (c *txnClient) send(w *topicWriter, partitions int32, n int) {
	var pending []topic.Pending
	for i, request := int32(0), w.ForProduce(); i < partitions; i++ {
		pending = append(pending, sitetest.Must(request.Produce(c.x.T.Context(), c.batch(i, n)))(c.x.T))
		c.next[i] += int32(n)
	}
	for _, p := range pending {
		sitetest.Must(p.Wait(c.x.T.Context()))(c.x.T)
	}
}

func (w *topicWriter) store(p Produce) error {
	pending, err := w.Produce(w.x.T.Context(), p)
	if err == nil {
		_, err = pending.Wait(w.x.T.Context())
	}
	return err
}

func committedFetch(partitions int32, from int64, maxBytes int) FetchRequest {
	req := fetchOfAll(partitions)
	for i := range req.Partitions {
		req.Partitions[i].Offset, req.Partitions[i].MaxBytes = from, maxBytes
	}
	req.Committed = true
	return req
}

// wantSpans consumes each partition up to an offset. spans has the start and the end of each run of records.
func (w *topicWriter) wantSpans(req FetchRequest, until int64, spans ...int64) (fetches int) {
	t := w.x.T
	t.Helper()
	time.Sleep(txn.PollEvery)
	got := make([][]int64, len(req.Partitions))
	for more := true; more; fetches++ {
		more = false
		for i, f := range fetchAll(t.Context(), w.Session, req) {
			p := &req.Partitions[i]
			if f.Err != nil || f.Count != len(f.Records) || fetches > 2000 || req.Committed && f.Stable != until && f.Stable != -1 {
				t.Fatalf("fetch %d of %+v: %+v, want the stable offset %d", fetches, p, f.Fetched, until)
			}
			more = more || p.Offset != until || f.EndsWait()
			for _, r := range f.Records {
				if n := len(got[i]); n == 0 || got[i][n-1] != r.Offset {
					got[i] = append(got[i], r.Offset, 0)
				}
				got[i][len(got[i])-1], p.Offset = r.Offset+1, r.Offset+1
			}
			if p.Offset = max(p.Offset, f.Resume); f.AtEnd {
				p.Offset = f.End
			}
		}
	}
	for i := range got {
		if !slices.Equal(got[i], spans) {
			t.Fatalf("%+v: got the offsets %v, want %v", req.Partitions[i], got[i], spans)
		}
	}
	return fetches
}

func (w *topicWriter) wantCommittedOffset(timestamp, want int64) {
	w.x.T.Helper()
	l := &OffsetLookup{Partition: orders0, Timestamp: timestamp, Committed: true}
	if w.ListOffsets(w.x.T.Context(), []*OffsetLookup{l}); l.Err != nil || l.Offset != want {
		w.x.T.Fatalf("%+v, want offset %d", l, want)
	}
}

func TestRefusedTransactionalBatchesStoreNothing(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 2)
		refused := func(kind error, edit func(*Produce)) {
			t.Helper()
			p := c.batch(0, 1)
			p.Connected = time.Now()
			edit(&p)
			x.Want(w.store(p), kind)
		}
		plain := func(p *Produce) { p.TransactionalID = "" }
		refused(txn.ErrProducerID, func(*Produce) {})
		c.begin(w, 1)
		first := c.batch(0, 2)
		first.Connected, c.next[0] = time.Now(), 2
		for range 2 { // the second time at a new leader
			x.Must(w.store(first))
			x.Must(w.store(first))
			refused(txn.ErrProducerID, func(p *Produce) { p.Producer.ID++ })
			refused(txn.ErrProducerID, func(p *Produce) { p.TransactionalID = "other" })
			refused(txn.ErrFenced, func(p *Produce) { p.Producer.Epoch++ })
			refused(txn.ErrState, func(p *Produce) { p.Partition = 1 })
			refused(localtier.ErrInvalid, func(p *Produce) { p.Producer = nil })
			refused(ErrOldConnection, func(p *Produce) { p.Connected = first.Connected.Add(-1) })
			refused(txn.ErrState, plain)
			w.Kill() // the rows survive, although the client asked for acks=1
			w = x.start()
			refused(txn.ErrState, plain)
		}
		c.begin(w, 2)
		x.Must(w.store(c.batch(1, 1)))
		c.abort()
		refused(txn.ErrState, func(*Produce) {})
		x.Want(w.store(first), txn.ErrState)
		c.begin(w, 1)
		x.Want(w.store(first), topic.ErrSequence) // only an aborted copy is stored
		sitetest.Must(txn.Abort(t.Context(), x.Cat, c.ID, 0))(t)
		refused(txn.ErrFenced, func(*Produce) {})
		x.Must(w.Log.Flush(t.Context()))
		w.wantRange(0, 2)
		after := c.batch(0, 1)
		plain(&after)
		x.Must(w.store(after))
	})
}

func TestNativeAppendsCannotJoinATransaction(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		c.begin(w, 1)
		stored, empty := (&topic.Record{Transaction: uint64(c.Number)}).Row().Txn, new(topic.Record)
		explicit := append(bytes.TrimSuffix(empty.Explicit(), empty.Row().Txn), stored...)
		add := func(attributes []byte, p localtier.Producer) error {
			return sitetest.ErrOf(w.Log.AppendWith(t.Context(), orders0Stream, []segment.Row{{Txn: attributes}}, localtier.AppendOptions{Ack: localtier.AckShared, Producer: p}))
		}
		salvage := localtier.Producer{ID: "salvage/00000000-0000-4000-8000-000000000000", Sequence: 1}
		x.Must(add(stored, localtier.Producer{}))
		x.Must(add(explicit, localtier.Producer{}))
		x.Want(add(stored, salvage), localtier.ErrInvalid)
		w.wantSpans(committedFetch(1, 0, 1<<20), 2, 0, 2)
		c.commit()
		x.Must(add(stored, salvage))
		w.wantSpans(committedFetch(1, 0, 1<<20), 3, 0, 3)
	})
}

type teamIDs struct{ sitetest.TeamToken }

func (teamIDs) Authorize(_, _ string) (access.Rights, error) {
	return access.Rights{Limits: access.Limits{Cursors: access.Prefixes{"team-"}}}, nil
}

func TestTokenLimitsTransactionalBatches(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.tokens = teamIDs{}
		x.Want(sitetest.ErrOf(x.start().as(broker.Caller{Token: "team"}).Produce(t.Context(), x.txnClient(1).batch(0, 1))), ErrTransactionalID)
	})
}

func TestOneQueryVerifiesARequest(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		const partitions = 20
		w, c := x.start(), x.txnClient(1)
		w.create("orders", partitions)
		c.begin(w, partitions)
		c.send(w, partitions, 1)
		c.send(w, partitions, 1)
		request := w.ForProduce()
		for i := range int32(partitions) {
			sitetest.Must(w.ForProduceWith(request).verify(x.Counted(), sitetest.Must(w.openPartition(t.Context(), toProduce, Partition{"orders", i}))(t), new(c.batch(i, 1))))(t)
		}
		if n := x.Queries.Load(); n != 1 {
			t.Errorf("%d queries", n)
		}
		for range 5 {
			c.commit()
			c.ProducerID++
			time.Sleep(2 * outcomeAge)
			c.begin(w, 1)
			c.send(w, 1, 1)
		}
		kept := sitetest.Must(w.Log.Topics().Begins(t.Context(), orders0Stream, func(uint64) bool { return false }))(t)
		if len(kept.Rows) != 1 || w.transactions.ofProducer(c.ProducerID-1).Exists() {
			t.Errorf("ended transactions stay in memory: %+v", kept)
		}
	})
}

func TestIsolationWhereverTheRecordsAre(t *testing.T) {
	for _, partitions := range []int32{1, 3} {
		for _, codec := range []records.Codec{records.Uncompressed, records.Snappy} {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				x.EnableMirror()
				w, a, b, idle := x.start(), x.txnClient(1), x.txnClient(2), x.txnClient(3)
				w.create("orders", partitions)
				idle.begin(w, partitions)
				a.codec, b.codec = codec, codec
				for _, end := range []func(){a.abort, a.commit, a.abort} {
					a.begin(w, partitions)
					a.send(w, partitions, 10)
					end()
				}
				time.Sleep(time.Millisecond)
				opened := time.Now().UnixMilli()
				b.begin(w, partitions)
				a.begin(w, partitions)
				for _, c := range []*txnClient{b, a, b} {
					c.send(w, partitions, 10)
				}
				a.commit()
				check := func() {
					t.Helper()
					for _, maxBytes := range []int{250, 1 << 20} {
						w.wantSpans(committedFetch(partitions, 0, maxBytes), 30, 10, 20)
						w.wantSpans(committedFetch(partitions, 5, maxBytes), 30, 10, 20)
					}
					w.wantSpans(fetchOfAll(partitions), 60, 0, 60)
					if got := fetchAll(t.Context(), w.Session, committedFetch(1, 40, 1<<20))[0]; got.Count > 0 || got.EndsWait() || w.fetch(60).Stable != 30 {
						t.Fatalf("after the stable offset: %+v", got)
					}
					x.Want(fetchAll(t.Context(), w.Session, committedFetch(1, 61, 1<<20))[0].Err, ErrOffsetRange)
					for timestamp, want := range map[int64]int64{Earliest: 0, Latest: 30, 1: 0, opened: -1, LargestTime: -1} {
						w.wantCommittedOffset(timestamp, want)
					}
					all, errs := w.Producers(t.Context(), []Partition{orders0})
					if x.Must(errs[0]); len(all[0]) == 0 || slices.ContainsFunc(all[0], func(p ProducerState) bool { return (p.ID == 2) != (p.TransactionStart == 30) }) {
						t.Fatalf("producers: %+v", all)
					}
				}
				check()
				w.Kill()
				w = x.start()
				check()
				w.Stop()
				x.Reshard(2)
				w = x.start()
				check()
				w.Stop()
				w = x.start()
				x.GetDelay.Store(int64(slowRound + readPatience))
				check()
				b.abort()
				w.wantCommittedOffset(Latest, 60)
				w.wantCommittedOffset(opened, 30)
				w.wantSpans(committedFetch(partitions, 0, 1<<20), 60, 10, 20, 40, 50)
				idle.abort()
				w.Stop()
				x.GetDelay.Store(0)
				x.start().wantSpans(committedFetch(partitions, 0, 250), 60, 10, 20, 40, 50)
			})
		}
	}
}

func TestLongRunsCostWhatTheirRowsDo(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		w.wantCommittedOffset(Latest, 0)
		c.value = bytes.Repeat([]byte("v"), 10_000)
		for _, end := range []func(){c.commit, c.abort, c.commit, func() {}} {
			c.begin(w, 1)
			c.send(w, 1, 70)
			end()
		}
		for range 2 { // from prepared batches, and then from an open read
			for _, from := range []int64{40, 60, 180} { // another level leaves them behind
				x.Must(fetchOne(t.Context(), w.Session, orders0, from, 205_000, 0).Err)
			}
			if n := w.wantSpans(committedFetch(1, 0, 205_000), 210, 0, 70, 140, 210); n < 11 || n > 20 {
				t.Errorf("%d fetches of 20 rows for 210 rows", n)
			}
			w.Stop()
			w = x.start()
		}
	})
}

func TestEveryPartOfABatchIsInItsTransaction(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		c.value = make([]byte, segment.MaxFrameBytes/2)
		c.begin(w, 1)
		x.Must(w.store(c.batch(0, 2)))
		x.Must(w.store(c.batch(0, 2)))
		w.wantCommittedOffset(Latest, 0)
		c.abort()
		w.wantSpans(committedFetch(1, 0, 1<<20), 2)
	})
}

func TestEndOfATransactionWakesASession(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, c, results := x.start(), x.txnClient(1), make(chan Fetched, 1)
		consumer := w.follow(3)
		consumer.req.Committed, consumer.req.MaxWait = true, 10*time.Second
		x.Queries.Store(0)
		if w.Write(orders0Stream, localtier.AckShared, 1, 10); consumer.next()[0].Stable != 1 || x.Queries.Load() > 0 {
			t.Fatalf("%d queries without a transaction", x.Queries.Load())
		}
		for _, step := range []struct {
			end  func()
			want Fetched
		}{
			{func() { c.commit(); time.Sleep(txn.PollEvery) }, Fetched{Count: 2, End: 3, Stable: 3}},
			{func() { c.abort(); w.broker.Outcomes().Wake() }, Fetched{End: 5, Stable: 5, Resume: 5}},
		} {
			go func() { results <- consumer.next()[0] }()
			c.begin(w, 1)
			c.send(w, 1, 2)
			time.Sleep(time.Second + time.Millisecond)
			step.end()
			if synctest.Wait(); len(results) == 0 {
				t.Error("the fetch was not woken")
			}
			if got := <-results; got != step.want {
				t.Fatalf("got %+v, want %+v", got, step.want)
			}
		}
		consumer.req.Session.Set(FetchKey{Partition: orders0}, 5, 1<<20)
		x.Queries.Store(0)
		if consumer.next(); x.Queries.Load() > 0 {
			t.Errorf("%d queries at the end", x.Queries.Load())
		}
	})
}

func TestNewLeaderSearchesOnlyOpenTransactions(t *testing.T) {
	const written = 2 * maxLookups
	var queries []int64
	for _, partitions := range []int32{100, 400} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w, c := x.start(), x.txnClient(1)
			w.create("orders", partitions)
			w.upload(partitions, 1)
			c.begin(w, partitions)
			c.send(w, written, 1)
			w.Kill()
			w = x.start()
			time.Sleep(3 * topicsPoll)
			var lookups []*OffsetLookup
			for i := range partitions {
				lookups = append(lookups, &OffsetLookup{Partition: Partition{"orders", i}, Timestamp: Latest, Committed: true})
			}
			w.ListOffsets(x.Counted(), lookups)
			for _, l := range lookups {
				if l.Err != nil || l.Offset != 1 {
					t.Fatalf("%+v", l)
				}
			}
			queries = append(queries, x.Queries.Load())
		})
	}
	if queries[1] > queries[0]+maxLookups {
		t.Errorf("queries grow with the partitions: %v", queries)
	}
}

func TestStableOffsetAfterADelete(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		w.upload(1, 1)
		c.begin(w, 1)
		c.send(w, 1, 4)
		for _, start := range []int64{3, 5} {
			sitetest.Must(w.DeleteRecords(t.Context(), orders0, start))(t)
			w.wantCommittedOffset(Latest, start)
			w.Stop()
			w = x.start()
			x.Want(fetchAll(t.Context(), w.Session, committedFetch(1, 1, 1<<20))[0].Err, ErrOffsetRange)
			w.wantSpans(committedFetch(1, start, 1<<20), start)
		}
	})
}

// A database that fails over can lose a transaction's partitions.
func TestFetchStopsAtAnUnlistedTransaction(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		w.upload(1, 1)
		c.begin(w, 1)
		c.send(w, 1, 2)
		c.begin(w, 0)
		w.Stop()
		w = x.start()
		w.wantSpans(committedFetch(1, 0, 1<<20), 1, 0, 1)
		c.commit()
		w.wantSpans(committedFetch(1, 0, 1<<20), 3, 0, 3)
	})
}

// The leader forgets where a committed transaction began, and a failover can then lose the commit.
func TestStableOffsetReturnsToAReopenedTransaction(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		db, ok := x.Cat.(*memory.Catalog)
		if !ok {
			t.Fatal("the catalog is wrapped")
		}
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 1)
		w.upload(1, 1)
		c.begin(w, 1)
		c.send(w, 1, 2)
		beforeCommit := db.Snapshot()
		c.commit()
		w.wantSpans(committedFetch(1, 0, 1<<20), 3, 0, 3)
		w.wantCommittedOffset(Latest, 3)
		db.Restore(beforeCommit)
		time.Sleep(outcomeAge)
		w.wantCommittedOffset(Latest, 1)
		w.wantSpans(committedFetch(1, 0, 1<<20), 1, 0, 1)
	})
}

func TestRowsAreReadAgainAfterAnAbortIsForgotten(t *testing.T) {
	for _, partitions := range []int32{1, 3} { // an open read, and a shared download
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w, c := x.start(), x.txnClient(1)
			w.create("orders", partitions)
			c.begin(w, partitions)
			c.send(w, partitions, 100)
			c.commit()
			w.Stop()
			w = x.start()
			var queries [2]int64
			var parked [2][]*openRead
			req := committedFetch(partitions, 0, 250)
			for i := range 6 {
				if i == 5 {
					c.change(func(u *txn.Update) { u.Forget(c.Number) })
					sitetest.Must(w.broker.Outcomes().Refresh(t.Context()))(t)
				}
				for j, f := range fetchAll(x.Counted(), w.Session, req) {
					req.Partitions[j].Offset += int64(f.Count)
				}
				queries[i%2], parked[i%2] = x.Queries.Swap(0), slices.Clone(w.readers.parked)
			}
			if queries[1] <= queries[0] && slices.Equal(parked[0], parked[1]) {
				t.Errorf("%d partitions: the rows were not planned again: %v queries", partitions, queries)
			}
		})
	}
}
