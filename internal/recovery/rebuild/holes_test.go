package rebuild_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// The last of these partitions gets only holes.
var holed = []string{partition, "topics/t/1", "topics/t/2"}

// holeSite imports partitions with holes.
type holeSite struct {
	*site
	random      *rand.Rand
	first, next map[string]int64 // offsets
	hold        atomic.Bool      // uploads wait while it is set
}

func onHoleSite(t *testing.T, seed uint64, test func(*holeSite)) {
	onSite(t, func(s *site) {
		s.ok(formatlevel.Upgrade(s.ctx, s.Catalog))
		s.createTopic()
		s.Reads = s.Classes
		test(&holeSite{site: s, random: rand.New(rand.NewPCG(seed, 0)), first: map[string]int64{}, next: map[string]int64{}})
	})
}

// start opens a writer that mirrors.
func (s *holeSite) start() {
	if s.writer != nil {
		return
	}
	s.ok(s.Direct.Mirror().Enable(s.ctx))
	o := s.WriterOptions(s.topology())
	o.Config.WAL.FS, o.Config.MinFreeDisk, o.Steal = s.disk, -1, true
	o.Trace = func(ctx context.Context, t localtier.Traced) (context.Context, func(error)) {
		for t.Step == localtier.TracePublish && s.hold.Load() && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		return ctx, func(error) {}
	}
	s.writer = must(localtier.Open(s.ctx, o))
	s.mirrored("a") // its upload opens the mirror
}

func (s *holeSite) topology() catalog.Topology {
	all := must(s.Catalog.Topologies(s.ctx))
	return all[len(all)-1]
}

// add imports n records, and then a hole. A record's value starts with its key.
func (s *holeSite) add(stream string, n int, hole int64, packed bool) {
	seq := s.writer.Status()[0].NextSeq
	from, b := s.next[stream], topic.Batch{SentBytes: 100}
	var wire []byte
	for i := range int64(n) {
		value := fmt.Appendf(nil, "%02d", s.random.IntN(100))
		for range 200 {
			value = append(value, byte(s.random.Uint32()))
		}
		r := topic.Record{Offset: from + i, Time: time.Now().UnixMilli() * 1e6, Key: value[:2], Value: value}
		b.Records, wire = append(b.Records, r), records.AppendWire(wire, (*records.Record)(&r), 0, i)
		s.want[stream] = append(s.want[stream], row{segment.Pos{Epoch: s.topology().Epoch, Seq: seq + segment.Seq(i)}, string(value)})
	}
	if packed && n > 0 {
		b.Packed = &segment.Packed{Codec: records.Snappy, Data: s2.EncodeSnappy(nil, wire), Size: len(wire), BaseTime: time.Now().UnixMilli()}
	}
	s.next[stream] = from + int64(n) + hole
	must(s.writer.Topics().Import(s.ctx, stream, topic.Imported{From: from, To: s.next[stream], Batches: []topic.Batch{b}}))
}

// addUnpublished leaves records and holes on the disk and in the mirror.
func (s *holeSite) addUnpublished() {
	s.start()
	s.hold.Store(true)
	for range 1 + s.random.IntN(8) {
		stream, n := holed[s.random.IntN(3)], s.random.IntN(4)*5
		if stream == holed[2] {
			n = 0
		}
		s.add(stream, n, []int64{1, 1, 7, 5 << 32}[s.random.IntN(4)], s.random.IntN(2) == 0)
	}
	s.mirrored("a")
}

func (s *holeSite) publish() {
	s.hold.Store(false)
	s.start()
	s.ok(s.writer.Flush(s.ctx))
}

// trimAnywhere trims a partition at a random offset, which is usually inside a hole.
func (s *holeSite) trimAnywhere() {
	stream := holed[s.random.IntN(3)]
	if s.next[stream]-s.first[stream] < 2 {
		return
	}
	kept := 1 + s.random.Int64N(s.next[stream]-s.first[stream]-1)
	at := s.countBack(s.serve(nil), stream, kept)
	trimmed := must(s.Catalog.TrimStream(s.ctx, stream, at))
	s.ok(s.Catalog.Arm(s.ctx, catalog.DutyPurge, catalog.StreamID(trimmed.ID), "", 0))
	s.first[stream] = s.next[stream] - kept
	s.want[stream] = slices.DeleteFunc(s.want[stream], func(r row) bool { return r.Less(at) })
}

// clean makes the topic a compacted one until the auditor has cleaned it.
func (s *holeSite) clean() {
	configure := func(record string) {
		must(s.Catalog.UpdateState(s.ctx, catalog.StateChange{Key: topic.TopicKeys + "t", Value: []byte(record), Expect: catalog.AnyVersion}))
		s.ok(journal.New(s.Direct, s.Classes).Checkpoint(s.ctx))
	}
	s.drain()
	configure(`{"id":"t","partitions":3,"configs":{"cleanup.policy":"compact","min.cleanable.dirty.ratio":"0","max.compaction.lag.ms":"1"}}`)
	for range 2 {
		time.Sleep(2 * time.Hour)
		s.compact()
	}
	configure("{}")
	for _, stream := range holed {
		last := map[string]row{}
		for _, r := range s.want[stream] {
			last[r.text[:2]] = r
		}
		if len(last) > 0 {
			s.want[stream] = slices.DeleteFunc(s.want[stream], func(r row) bool { return last[r.text[:2]] != r })
		}
	}
}

func (s *holeSite) step() {
	s.addUnpublished()
	s.checkAll()
	switch s.random.IntN(3) {
	case 0: // restart
		s.abandon()
	case 1: // takeover from the mirror
		s.abandon()
		s.disk = powercut.New()
	}
	s.publish()
	s.checkAll()
	actions := []func(){s.compact, s.drain, s.clean, s.trimAnywhere, s.trimAnywhere, func() { s.recovers() }, func() { s.reshard(2); s.reshard(1) }}
	for range 3 {
		i := s.random.IntN(len(actions))
		s.Log("action", i)
		actions[i]()
		s.checkAll()
	}
}

func TestHolesKeepEveryOffset(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			onHoleSite(t, seed, func(s *holeSite) {
				for range 5 {
					s.step()
				}
				s.recovers()
				s.converges()
				s.checkAll()
			})
		})
	}
}

func TestBatchesBetweenHolesStayPacked(t *testing.T) {
	t.Parallel()
	onHoleSite(t, 0, func(s *holeSite) {
		s.start()
		for range 10 {
			s.add(partition, 20, 1, true)
		}
		for _, step := range []func(){s.publish, s.drain} {
			step()
			w, batches := &records.Watcher{Whole: true}, 0
			for _, err := range s.reader().RowsWithin(s.ctx, partition, segment.Pos{}, coldload.Bounds{Watcher: w}) {
				s.ok(err)
				batches++
			}
			ref := must(s.Catalog.Plan(s.ctx, catalog.PlanRequest{Stream: partition, Limit: 1})).Refs[0]
			if batches != 10 || ref.Codec != segment.CodecSparse {
				s.Errorf("a %s with codec %s yields %d batches, want 10 that are sent as stored", ref.Kind, ref.Codec, batches)
			}
		}
	})
}

func TestHolesDoNotExpireOtherRows(t *testing.T) {
	t.Parallel()
	onHoleSite(t, 0, func(s *holeSite) {
		must(s.Catalog.SetRetention(s.ctx, 1, catalog.Retention{Mode: catalog.RetentionInterest, Rows: 20, SegmentBytes: 1}))
		s.start()
		s.slot("a")
		rebuild := func() { s.recovers() }
		addHole := func() { s.add(partition, 0, 1<<40, false) }
		for _, step := range []func(){addHole, rebuild, func() { s.remove(partition) }, s.drain, rebuild, func() { s.reshard(2); s.reshard(1) }} {
			step()
			s.publish()
			must(s.writer.Retain(s.ctx))
			s.checkStream("a")
		}
		s.add(holed[1], 0, 1<<40, false)
		s.drain()
		s.checkStream("a")
		s.slot(slices.Repeat([]string{"a"}, 20)...)
		s.drain()
		if row := must(s.Catalog.Chain(s.ctx, firstChain)); row.WatermarkSeq != row.NextSeq-1 {
			s.Errorf("20 newer rows did not expire the first epoch: %+v", row)
		}
	})
}

func TestAConsumerPassesATrailingHole(t *testing.T) {
	t.Parallel()
	onHoleSite(t, 0, func(s *holeSite) {
		s.start()
		s.add(partition, 2, 1<<40, false)
		rows := must(s.writer.Pull(s.ctx, 0, "c", 10))
		must(s.writer.Ack(s.ctx, 0, "c", rows[2].Seq))
		rows = must(s.writer.Pull(s.ctx, 0, "c", 10))
		s.publish()
		if row := must(s.Catalog.Chain(s.ctx, firstChain)); len(rows) > 0 || row.Consumers[0].Cursor != row.NextSeq-1 {
			s.Errorf("pulled %d rows from %+v", len(rows), row)
		}
	})
}
