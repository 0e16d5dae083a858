package topics

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// sizedPartitions is one for each codec.
const sizedPartitions = int32(records.Zstd) + 1

// sizeModel produces random batches to the topic orders, and knows their sizes in Kafka's log.
type sizeModel struct {
	x      *topicSite
	rng    *rand.Rand
	client *txnClient
	sent   [sizedPartitions][]sentBatch
	// unsized stores batches without their size, as releases up to 0.4.0 did.
	unsized bool
}

type sentBatch struct{ end, bytes int64 }

func newSizeModel(w *topicWriter, seed uint64) *sizeModel {
	w.create("orders", sizedPartitions)
	return &sizeModel{x: w.x, rng: rand.New(rand.NewPCG(seed, 0)), client: w.x.txnClient(1)}
}

// fill makes a batch's records all empty, random, compressible or mostly headers.
func (m *sizeModel) fill(batch []topic.Record) {
	shape := m.rng.IntN(4)
	for i := range batch {
		r := &batch[i]
		r.Key, r.Value = []byte{byte(m.rng.IntN(200))}, []byte{}
		switch shape {
		case 1:
			for range 60 {
				r.Value = append(r.Value, byte(m.rng.Uint32()))
			}
		case 2:
			r.Value = eventAt(m.rng.Int64())
		case 3:
			r.Headers = []topic.Header{{Key: "trace", Value: eventAt(1)}, {Key: "null"}}
		}
	}
}

// encode does the work of a client and of the listener.
func (m *sizeModel) encode(p *Produce) {
	if p.Codec = records.Codec(p.Partition); p.Codec == records.Uncompressed {
		var wire []byte
		for i := range p.Records {
			wire = records.AppendWire(wire, (*records.Record)(&p.Records[i]), 0, int64(i))
		}
		p.WireBytes = batchAllowance + len(wire)
		return
	}
	packed := recordstest.Pack(p.Codec, len(p.Records), func(i int) records.Record { return records.Record(p.Records[i]) })
	p.WireBytes = batchAllowance + len(packed.Data)
	if packed.Size >= 1<<10 && m.rng.IntN(4) > 0 {
		p.Packed = packed
	}
}

// produce sends some batches to each partition, in a transaction or not.
func (m *sizeModel) produce(w *topicWriter, batches int) {
	transactional := m.rng.IntN(2) == 0
	if transactional {
		m.client.begin(w, sizedPartitions)
		defer m.commit()
	}
	for range batches {
		for i := range sizedPartitions {
			p := m.client.batch(i, []int{1, 3, 20, 300}[m.rng.IntN(4)])
			if p.AckAll = true; !transactional {
				p.TransactionalID = ""
			}
			m.fill(p.Records)
			m.send(w, p)
		}
	}
}

// send stores a batch, and retries it.
func (m *sizeModel) send(w *topicWriter, p Produce) {
	i := p.Partition
	m.encode(&p)
	sentBytes := int64(p.WireBytes)
	if m.unsized {
		p.WireBytes = 0
	}
	m.x.Must(w.store(p))
	m.x.Must(w.store(p))
	m.client.next[i] += int32(len(p.Records))
	m.sent[i] = append(m.sent[i], sentBatch{int64(m.client.next[i]), sentBytes})
}

// commit also records the outcome for a rebuild, as a coordinator does.
func (m *sizeModel) commit() {
	ctx, n := m.x.T.Context(), m.x.Node(nil)
	used := catalog.StateChange{Key: statetable.RebuildTransactions, Value: []byte("true"), Expect: catalog.AnyVersion}
	sitetest.Must(n.Catalog.UpdateState(ctx, used))(m.x.T)
	m.client.change(func(u *txn.Update) { u.Commit(&m.client.Producer) })
	m.x.Must(journal.NewCuts(n.Catalog, n.Reads).Flush(ctx, 0))
}

// sentFrom adds up a partition's batches that have a record at or after an offset.
func (m *sizeModel) sentFrom(partition int, offset int64) (n int64) {
	for _, b := range m.sent[partition] {
		if b.end > offset {
			n += b.bytes
		}
	}
	return n
}

func (m *sizeModel) describe() []PartitionStatus {
	return sitetest.Must(m.x.command().Partitions(m.x.T.Context(), "orders", 0, int(sizedPartitions)))(m.x.T)
}

// wantCounted checks that each partition counts for at least a percentage of what was sent, and for no more than all.
func (m *sizeModel) wantCounted(when string, percent int64) {
	m.x.T.Helper()
	for i, p := range m.describe() {
		if sent := m.sentFrom(i, p.Start); p.SentBytes > sent || p.SentBytes*100 < sent*percent {
			m.x.T.Errorf("%s, %s: %d bytes were sent, and count as %d", when, records.Codec(i), sent, p.SentBytes)
		}
	}
}

func inSizeSites(t *testing.T, seeds uint64, test func(t *testing.T, x *topicSite, seed uint64)) {
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) { test(t, x, seed) })
		})
	}
}

func TestBatchesCountAsSentAfterEveryRewrite(t *testing.T) {
	effort.Long(t)
	inSizeSites(t, 4, func(t *testing.T, x *topicSite, seed uint64) {
		mirrored := seed%2 == 1
		if mirrored {
			x.EnableMirror()
		}
		w := x.start()
		m := newSizeModel(w, seed)
		events := []func(){x.Audit, x.Audit, func() { x.Reshard(2) }, func() { x.Rebuild(mirrored) }}
		for _, i := range m.rng.Perm(len(events)) {
			m.produce(w, 3)
			w.Kill()
			x.start().Stop()
			events[i]()
			m.wantCounted(fmt.Sprint("after event ", i), 100)
			w = x.start()
		}
		for i := range sizedPartitions {
			sitetest.Must(w.DeleteRecords(t.Context(), Partition{"orders", i}, m.sent[i][1].end-1))(t)
		}
		w.Stop()
		x.Audit()
		m.wantCounted("after a trim", 1)

		before := m.describe()
		x.Must(setConfig(t, x.command(), cleanupConfig, "compact"))
		x.Audit()
		cleaned := m.describe()
		x.Rebuild(mirrored)
		for i, p := range m.describe() {
			hasDuplicates := p.Records > 200
			if p.SentBytes != cleaned[i].SentBytes || p.SentBytes > before[i].SentBytes {
				t.Errorf("%d bytes count as %d once cleaned, and as %d once rebuilt", before[i].SentBytes, cleaned[i].SentBytes, p.SentBytes)
			} else if hasDuplicates && p.SentBytes == before[i].SentBytes {
				t.Errorf("cleaning left all bytes of %+v", p)
			}
		}
	})
}

// Each batch is in an object of its own here, so Kafka with one batch per segment keeps the same.
func TestRetentionBySizeKeepsWhatKafkaKeeps(t *testing.T) {
	inSizeSites(t, 2, func(t *testing.T, x *topicSite, seed uint64) {
		w := x.start()
		m := newSizeModel(w, seed)
		m.produce(w, 12)
		for _, limit := range []int64{m.sentFrom(0, 0), m.sentFrom(int(records.Zstd), 0), 3000} {
			before := m.describe()
			x.Must(setConfig(t, w.Session, retentionBytesConfig, strconv.FormatInt(limit, 10)))
			time.Sleep(2 * sizePoll)
			listed := sitetest.Must(w.Sizes(t.Context(), nil, func(Partition) bool { return true }))(t)
			for i, p := range m.describe() {
				want := before[i].Start
				for _, b := range m.sent[i] {
					if m.sentFrom(i, b.end) >= limit {
						want = max(want, b.end)
					}
				}
				if p.Start != want || listed[i].Bytes != m.sentFrom(i, want) {
					t.Errorf("%s, limit %d: %d bytes from offset %d, want %d from %d", records.Codec(i), limit, listed[i].Bytes, p.Start, m.sentFrom(i, want), want)
				}
			}
		}
	})
}

func TestSizesOfOldBatchesAreEstimated(t *testing.T) {
	effort.Long(t)
	inSizeSites(t, 2, func(t *testing.T, x *topicSite, seed uint64) {
		w := x.start()
		m := newSizeModel(w, seed)
		m.unsized = true
		for range 2 {
			x.Audit()
			m.produce(w, 4)
		}
		m.wantCounted("before the upgrade", 1)
		for i := range sizedPartitions {
			for _, r := range x.refsOf(ordersStream(i)) {
				// Release 0.4.0 applied the limit to run.bytes.
				if run := runOf(&r, r.First); r.SentBytes != 0 || run.sent > run.bytes {
					t.Errorf("%+v counts as %+v", r, run)
				}
			}
		}
		m.unsized = false
		before := m.describe()
		m.produce(w, 2)
		for i, p := range m.describe() {
			if got, want := p.SentBytes-before[i].SentBytes, m.sentFrom(i, before[i].End); got != want {
				t.Errorf("%d bytes were sent after the upgrade, and count as %d", want, got)
			}
		}
		x.Audit()
		m.wantCounted("with old and new batches merged", 1)
	})
}

func TestABatchThatKafkaWouldCompressCountsAsCompressed(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		m := newSizeModel(w, 0)
		x.Must(setConfig(t, w.Session, compressionConfig, "zstd"))
		p := Produce{Topic: "orders", Batch: topic.Batch{AckAll: true, Records: slices.Repeat([]topic.Record{{Value: eventAt(0)}}, 500)}}
		m.encode(&p)
		x.Must(w.store(p))
		if got := m.describe()[0].SentBytes; got == 0 || got > int64(p.WireBytes)/20 {
			t.Errorf("%d bytes of equal records count as %d", p.WireBytes, got)
		}
	})
}

// The writer stores the largest batch in parts. Compaction divides those, and joins the small batches.
func TestLargeBatchesCountAsSent(t *testing.T) {
	effort.Long(t)
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		m, random := newSizeModel(w, 0), rand.NewChaCha8([32]byte{})
		x.Must(setConfig(t, w.Session, maxMessageConfig, "20000000"))
		for _, n := range append(slices.Repeat([]int{20}, 90), 1700, 300) {
			p := m.client.batch(0, n)
			p.AckAll, p.TransactionalID = true, ""
			for i := range p.Records {
				p.Records[i].Value = make([]byte, 10_000)
				sitetest.Must(random.Read(p.Records[i].Value[:3000]))(t)
			}
			m.send(w, p)
		}
		w.Stop()
		x.Audit()
		m.wantCounted("compacted", 99)
		if r := x.refsOf(orders0Stream)[0]; r.Chunks < 2 || runOf(&r, r.First).prorated {
			t.Errorf("want a whole ref of several chunks, got %+v", r)
		}
		x.Rebuild(false)
		m.wantCounted("rebuilt", 99)
	})
}
