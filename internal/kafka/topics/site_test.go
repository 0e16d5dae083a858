package topics

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

type topicSite struct {
	*sitetest.Site
	tokens broker.Authorizer
	remote broker.Remote
	// advertise replaces the Kafka address of new writers.
	advertise string
}

func inTopicSite(t *testing.T, shards uint32, test func(*testing.T, *topicSite)) {
	sitetest.Run(t, shards, func(t *testing.T, x *sitetest.Site) { test(t, &topicSite{Site: x}) })
}

func (s *Service) as(c broker.Caller) *Session { return s.For(s.broker.As(c)) }

// topicWriter is a writer with a Kafka address.
type topicWriter struct {
	*Session
	*sitetest.Writer
	x *topicSite
}

// start takes some shards, or all.
func (x *topicSite) start(shards ...segment.Shard) *topicWriter {
	w := &topicWriter{x: x}
	w.Writer = x.Start(func(n *node.Node, log *localtier.Writer, top catalog.Topology) []sitetest.Task {
		b := sitetest.Must(broker.New(n, broker.RoleWriter, broker.Options{Tokens: x.tokens, Remote: x.remote}))(x.T)
		b.Serve(log, top)
		w.Session = New(b).as(broker.Caller{Token: "root", Forwarding: broker.ForwardDeclined})
		x.Must(w.Enable(x.T.Context(), Options{Advertise: cmp.Or(x.advertise, fmt.Sprintf("broker-%v.invalid:9092", len(shards)+int(append(shards, 0)[0])))}))
		return []sitetest.Task{w.Run}
	}, shards...)
	return w
}

// command is a process without a writer.
func (x *topicSite) command() *Session {
	b := sitetest.Must(broker.New(x.Node(nil), broker.RoleCommand, broker.Options{}))(x.T)
	b.Serve(nil, x.Newest())
	return New(b).as(broker.Caller{})
}

// orders0 is the partition that most tests use.
var orders0 = Partition{"orders", 0}

const orders0Stream = "topics/orders/0"

func (w *topicWriter) create(name string, partitions int32) {
	w.x.T.Helper()
	sitetest.Must(w.CreateTopic(w.x.T.Context(), NewTopic{Name: name, Partitions: partitions}))(w.x.T)
}

// produce adds n records to orders0, one by one and with acks=1.
func (w *topicWriter) produce(n int) {
	t := w.x.T
	t.Helper()
	for range n {
		pending := sitetest.Must(w.Produce(t.Context(), Produce{Topic: "orders", Batch: topic.Batch{Records: []topic.Record{{}}}}))(t)
		sitetest.Must(pending.Wait(t.Context()))(t)
	}
}

// fetchedRecords is a result with copies of its records.
type fetchedRecords struct {
	Fetched
	Records []topic.Record
}

func fetchAll(ctx context.Context, s *Session, req FetchRequest) []fetchedRecords {
	out := make([]fetchedRecords, len(req.Partitions))
	req.Emit = func(i int, lent *topic.Record) {
		recordstest.Each((*records.Record)(lent), func(r *records.Record) { out[i].Records = append(out[i].Records, cloneRecord((*topic.Record)(r))) })
	}
	for i, f := range s.Fetch(ctx, req) {
		out[i].Fetched = f
	}
	return out
}

func fetchOne(ctx context.Context, s *Session, p Partition, offset int64, maxBytes int, wait time.Duration) fetchedRecords {
	return fetchAll(ctx, s, FetchRequest{Partitions: []FetchPartition{{p, offset, maxBytes}}, MinBytes: 1, MaxBytes: 1 << 30, MaxWait: wait})[0]
}

func (w *topicWriter) fetch(offset int64) fetchedRecords {
	return fetchOne(w.x.T.Context(), w.Session, orders0, offset, 1<<20, 0)
}

// wantRange checks the offsets of orders0 in every way that a client can see them.
func (w *topicWriter) wantRange(start, end int64) {
	w.x.T.Helper()
	w.wantUnpublished(start, end, end)
}

// wantUnpublished is wantRange for a log that continues to next, where consumers may wait.
func (w *topicWriter) wantUnpublished(start, end, next int64) {
	t := w.x.T
	t.Helper()
	if got := w.fetch(next); got.Err != nil || got.Count > 0 || got.End != end {
		t.Fatalf("at %d: %+v", next, got)
	}
	if start > 0 {
		w.x.Want(w.fetch(start-1).Err, ErrOffsetRange)
	}
	w.x.Want(w.fetch(next+1).Err, ErrOffsetRange)
	for offset := end; offset >= start; offset-- { // backwards, so that each needs a seek
		got := w.fetch(offset)
		if got.Err != nil || got.End != end || int64(len(got.Records)) != end-offset || offset < end && got.Records[0].Offset != offset {
			t.Fatalf("from %d of [%d, %d): %d records, end %d, %v", offset, start, end, len(got.Records), got.End, got.Err)
		}
	}
	for timestamp, want := range map[int64]int64{Earliest: start, Latest: end} {
		if got, _, err := w.ListOffset(t.Context(), orders0, timestamp); got != want || err != nil {
			t.Fatalf("offset at %d: %d, %v; want %d", timestamp, got, err, want)
		}
	}
	if got := sitetest.Must(w.x.command().Partitions(t.Context(), "orders", 0, 1))(t)[0]; got.Start != start || got.End != end {
		t.Fatalf("a command sees %+v, want [%d, %d)", got, start, end)
	}
}
