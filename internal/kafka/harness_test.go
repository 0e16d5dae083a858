package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/crc32"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier"
)

// patience limits every wait. Only a hung test may reach it, even with the race detector on a busy machine.
const patience = 5 * time.Minute

// testServer is a listener on a real writer with one shard.
type testServer struct {
	*Server
	address string
	writer  *localtier.Writer
	stop    func()
	uploads *uploadGate
}

type testOptions struct {
	Options
	tokens  *access.Tokens
	serving isolation.Signal
	window  producerwindow.Limits
	catalog verbs.Func // runs around each call
}

// uploadGate delays uploads while it is closed.
type uploadGate struct{ closed atomic.Bool }

func (g *uploadGate) pass(step localtier.Step) error {
	for step == localtier.StepBuilt && g.closed.Load() {
		time.Sleep(time.Millisecond)
	}
	return nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func startServer(t testing.TB, o testOptions) *testServer {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	n := must(node.Open(ctx, node.Config{Dir: t.TempDir(), MaxConns: node.DefaultMaxConns, Logger: slog.New(slog.DiscardHandler)}, node.ModeCreate))
	if o.catalog != nil {
		n.Catalog = verbs.Around(n.Catalog, o.catalog)
	}
	top := must(n.Bootstrap(ctx, 1))
	wo := n.WriterOptions(top)
	uploads := &uploadGate{}
	wo.Address, wo.Cut = "http://127.0.0.1:1", uploads.pass
	wo.Config.MinFreeDisk, wo.Config.SharedWindow = -1, time.Millisecond
	wo.Config.ProducerWindow = o.window
	w := must(localtier.Open(ctx, wo))
	bo := broker.Options{Serving: o.serving}
	if o.tokens != nil {
		bo.Tokens, o.Tokens = o.tokens, o.tokens
	}
	b := must(broker.New(n, broker.RoleWriter, bo))
	b.Serve(broker.CheckedWriter{Writer: w, Node: n, MinFreeDisk: -1}, top)
	l := testport.Listen(t)
	services := stack.New(b)
	if err := services.Topics.Enable(ctx, topics.Options{Advertise: l.Addr().String()}); err != nil {
		t.Fatal(err)
	}
	if o.Memory == nil {
		o.Memory = memlimit.NewPool(256 << 20)
	}
	s := &testServer{Server: NewServer(services, o.Options), address: l.Addr().String(), writer: w, uploads: uploads}
	serving, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.Serve(serving, l, 2*patience); err != nil {
			t.Error(err)
		}
	})
	running.Go(func() { _ = services.Run(serving) })
	s.stop = cancel
	t.Cleanup(func() {
		cancel()
		uploads.closed.Store(false)
		running.Wait()
		m := s.memory
		for i, b := range []*budget{m.produce, m.decompressing, m.records, m.anonymous, m.arriving, m.decoded, m.responses, m.sessions} {
			if used := b.used.Load(); used != 0 {
				t.Errorf("budget %d leaked %d bytes", i, used)
			}
		}
		if !o.Memory.TryAcquire(nil, o.Memory.Size) {
			t.Error("the pool leaked memory")
		}
		if err := errors.Join(w.Close(ctx), n.Close()); err != nil {
			t.Error(err)
		}
	})
	return s
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

type testClient struct {
	net.Conn
	t              testing.TB
	sent, received int32
	deadline       time.Time
}

func (s *testServer) dial(t testing.TB) *testClient {
	t.Helper()
	c := must(net.Dial("tcp", s.address))
	t.Cleanup(func() { _ = c.Close() })
	deadline := time.Now().Add(patience)
	if err := c.SetDeadline(deadline); err != nil {
		t.Fatal(err)
	}
	return &testClient{Conn: c, t: t, deadline: deadline}
}

func frameOf(req kmsg.Request, correlationID int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, correlationID)
}

func (c *testClient) sendBytes(frame []byte) {
	c.t.Helper()
	if _, err := c.Write(frame); err != nil {
		c.t.Fatal(err)
	}
}

func (c *testClient) send(req kmsg.Request) {
	c.t.Helper()
	id := int32(-1)
	if p, ok := req.(*kmsg.ProduceRequest); !ok || p.Acks != 0 {
		c.sent++
		id = c.sent
	}
	deadline := c.deadline
	if f, ok := req.(*kmsg.FetchRequest); ok && int64(f.MaxWaitMillis) > maxFetchWait.Milliseconds() {
		deadline = time.Now().Add(maxFetchWait) // it must not be answered just because its wait has ended
	}
	_ = c.SetReadDeadline(deadline) // the write reports a closed connection
	c.sendBytes(frameOf(req, id))
}

func (c *testClient) readFrame() []byte {
	c.t.Helper()
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		c.t.Fatal(err)
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, frame); err != nil {
		c.t.Fatal(err)
	}
	return frame
}

// receive also checks that responses come in the order of their requests.
func receive[R kmsg.Response](c *testClient, req kmsg.Request) R {
	c.t.Helper()
	frame, resp := c.readFrame(), req.ResponseKind()
	if c.received++; int32(binary.BigEndian.Uint32(frame)) != c.received {
		c.t.Fatalf("got the response to request %d, want %d", binary.BigEndian.Uint32(frame), c.received)
	}
	if frame = frame[4:]; resp.IsFlexible() && req.Key() != int16(kmsg.ApiVersions) {
		frame = frame[1:]
	}
	if err := resp.ReadFrom(frame); err != nil {
		c.t.Fatal(err)
	}
	return resp.(R) //nolint:errcheck // a mismatch is a bug in the test
}

func roundTrip[R kmsg.Response](c *testClient, req kmsg.Request) R {
	c.t.Helper()
	c.send(req)
	return receive[R](c, req)
}

func (c *testClient) wantClosed() {
	c.t.Helper()
	if n, err := c.Read(make([]byte, 1)); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("the connection is still open: read %d bytes, %v", n, err)
	}
}

func (c *testClient) metadata(version int16, create bool, names ...string) *kmsg.MetadataResponse {
	c.t.Helper()
	req := &kmsg.MetadataRequest{Version: version, AllowAutoTopicCreation: create}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return roundTrip[*kmsg.MetadataResponse](c, req)
}

func (c *testClient) createTopic(name string) {
	c.t.Helper()
	if code := c.metadata(9, true, name).Topics[0].ErrorCode; code != codeNone {
		c.t.Fatalf("creating topic %s returned code %d", name, code)
	}
}

func produceOf(name string, acks int16, batch []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 9, Acks: acks, TimeoutMillis: int32(patience.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{
		{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
}

func (c *testClient) produce(req *kmsg.ProduceRequest) kmsg.ProduceResponseTopicPartition {
	c.t.Helper()
	return roundTrip[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0]
}

func fetchOf(name string, offset int64, wait time.Duration) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxWaitMillis = 12, 1, int32(wait.Milliseconds())
	req.Topics = []kmsg.FetchRequestTopic{{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (c *testClient) fetch(req *kmsg.FetchRequest) kmsg.FetchResponseTopicPartition {
	c.t.Helper()
	return roundTrip[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]
}

const testMillis = 1_700_000_000_000

// batchOf encodes a batch with kmsg. edit may change it before the checksum is computed.
func batchOf(edit func(*kmsg.RecordBatch), records ...kmsg.Record) []byte {
	b := kmsg.RecordBatch{
		Magic: 2, LastOffsetDelta: int32(len(records) - 1), NumRecords: int32(len(records)), FirstTimestamp: testMillis,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i, r := range records {
		r.OffsetDelta = int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
	}
	if edit != nil {
		edit(&b)
	}
	return sealBatch(b.AppendTo(nil))
}

func sealBatch(data []byte) []byte {
	binary.BigEndian.PutUint32(data[8:], uint32(len(data)-12))
	binary.BigEndian.PutUint32(data[17:], crc32.Checksum(data[21:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

func valueBatch(value string) []byte { return batchOf(nil, kmsg.Record{Value: []byte(value)}) }

// recordsOf decodes batches with kmsg. It replaces the deltas by absolute offsets and times.
func recordsOf(t testing.TB, data []byte) (out []kmsg.Record) {
	t.Helper()
	for len(data) > 0 {
		var b kmsg.RecordBatch
		if err := b.ReadFrom(data); err != nil {
			t.Fatal(err)
		}
		if uint32(b.CRC) != crc32.Checksum(data[21:12+b.Length], crc32.MakeTable(crc32.Castagnoli)) {
			t.Fatal("wrong checksum")
		}
		data = data[12+b.Length:]
		b.Records = must(kgo.DefaultDecompressor().Decompress(b.Records, kgo.CompressionCodecType(b.Attributes&codecMask)))
		for range b.NumRecords {
			size, n := binary.Varint(b.Records)
			var r kmsg.Record
			if err := r.ReadFrom(b.Records[:n+int(size)]); err != nil {
				t.Fatal(err)
			}
			r.OffsetDelta, r.TimestampDelta64 = r.OffsetDelta+int32(b.FirstOffset), r.TimestampDelta64+b.FirstTimestamp
			out, b.Records = append(out, r), b.Records[n+int(size):]
		}
	}
	return out
}
