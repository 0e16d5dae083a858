package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// source is a topic of another cluster, from which one life of a topic is imported. Its records never change.
type source struct {
	id, topic string
	life      int
	logs      []*sourceLog // by partition
	// abandonAt is when the importers abandon it. It is zero if they finish it.
	abandonAt time.Time
	// stopped is set once a partition has refused to continue. The importers then abandon it.
	stopped atomic.Bool

	// Sim.applying guards these.
	phase     importwire.Phase // in the catalog
	wasOpened bool             // some catalog has had a final phase
	concluded bool             // the final phase was acknowledged
}

func (s *source) finishes() bool { return s.abandonAt.IsZero() && !s.stopped.Load() }

// sourceLog is a partition of a source. Its items cover the offsets in [start, end).
type sourceLog struct {
	*source
	part       topics.Partition
	start, end int64
	items      []*sourceItem
	committed  int64 // the offset of importedGroup
}

// sourceItem is a record or a hole, at the offsets in [from, to).
type sourceItem struct {
	*record
	log      *sourceLog
	from, to int64
	content  *topic.Record // nil in a hole
}

func (r *record) isHole() bool { return r.imported != nil && r.imported.content == nil }

// holeName identifies a hole, as a payload identifies a record.
func holeName(stream string, first, last int64) string {
	return fmt.Sprintf("hole %d-%d of %s", first, last, stream)
}

// sourceBuilder draws a source, and adds its records to the model. Sim.applying is held.
type sourceBuilder struct {
	sim *Sim
	rng *rand.Rand
}

func (s *Sim) newSource(id, name string, life int) *source {
	b := sourceBuilder{s, rand.New(rand.NewPCG(s.cfg.Seed, digest([]byte(id))))}
	src := &source{id: id, topic: name, life: life}
	if b.rng.IntN(8) == 0 {
		src.abandonAt = time.Now().Add(time.Duration(1 + b.rng.Int64N(int64(time.Minute))))
	}
	for _, part := range partitionsOf(name) {
		log := &sourceLog{source: src, part: part}
		b.fill(log)
		src.logs = append(src.logs, log)
	}
	return src
}

func (b sourceBuilder) fill(log *sourceLog) {
	if b.rng.IntN(2) == 0 {
		log.start = b.drawLength()
	}
	log.end = log.start
	batches := 1 + b.rng.IntN(b.sim.cfg.imports.batches)
	if b.rng.IntN(6) == 0 {
		batches = 0
	}
	for range batches {
		b.addHoles(log)
		b.addBatch(log)
	}
	b.addHoles(log)
	log.committed = log.start + b.rng.Int64N(log.end-log.start+1)
}

// drawLength returns the length of a hole or a trimmed start. Some look like the gap after a loss, or exceed it.
func (b sourceBuilder) drawLength() int64 {
	switch b.rng.IntN(10) {
	case 0:
		return topic.LossGap
	case 1:
		return 1 + b.rng.Int64N(4*topic.LossGap)
	}
	return 1 + b.rng.Int64N(5)
}

// addHoles adds any number of holes, and mostly none. Two in a row stand for one in which a fetch ends.
func (b sourceBuilder) addHoles(log *sourceLog) {
	for b.rng.IntN(3) == 0 {
		b.addHole(log, log.newBatch())
	}
}

func (l *sourceLog) newBatch() *batch {
	return &batch{life: l.life, Produce: topics.Produce{Topic: l.topic, Partition: l.part.Index}}
}

func (b sourceBuilder) addHole(log *sourceLog, in *batch) {
	stream, last := streamOf(log.part), log.end+b.drawLength()-1
	for b.sim.model.byPayload[holeName(stream, log.end, last)] != nil { // in an earlier source
		last++
	}
	name := holeName(stream, log.end, last)
	b.add(log, &record{payload: name, key: name, batch: in}, last+1)
}

// addBatch adds a packed batch, or a plain one, which may be compacted.
func (b sourceBuilder) addBatch(log *sourceLog) {
	in, packed := log.newBatch(), b.rng.IntN(2) == 0
	appendTime := !packed && b.rng.IntN(4) == 0
	for i := range 1 + b.rng.IntN(3) {
		if i > 0 && !packed && b.rng.IntN(3) == 0 {
			b.addHole(log, in)
		}
		content := b.addRecord(log, in)
		content.AppendTime = appendTime
		in.Records = append(in.Records, *content)
	}
	if packed {
		in.Packed = recordstest.Pack(records.Snappy, len(in.Records), func(i int) records.Record { return records.Record(in.Records[i]) })
	}
}

func (b sourceBuilder) addRecord(log *sourceLog, in *batch) *topic.Record {
	b.sim.model.rows++
	r := &record{payload: b.sim.cfg.payload(b.sim.model.rows, 20), batch: in}
	item := b.add(log, r, log.end+1)
	at := r.attempted.Add(time.Duration(b.rng.IntN(1000)) * time.Millisecond).Truncate(time.Millisecond)
	item.content = &topic.Record{
		Offset: item.from, Time: at.UnixNano(), Key: []byte(log.id), Value: []byte(r.payload),
		Headers: []topic.Header{{Key: "source", Value: []byte(log.id)}},
	}
	if item.from%7 == 3 { // a producer has sent nanoseconds
		item.content.SetTimestamp(at.UnixNano())
	}
	if b.sim.cfg.cleans() {
		b.sim.addKey(b.rng, r, item.content)
	}
	return item.content
}

func (b sourceBuilder) add(log *sourceLog, r *record, to int64) *sourceItem {
	r.stream, r.attempted = streamOf(log.part), time.Now()
	r.imported = &sourceItem{record: r, log: log, from: log.end, to: to}
	log.items, log.end = append(log.items, r.imported), to
	m := b.sim.model
	m.byPayload[r.payload], m.records = r, append(m.records, r)
	return r.imported
}

// canResumeAt reports whether a prefix of the spans can end at an offset.
func (l *sourceLog) canResumeAt(offset int64) bool {
	return offset == 0 || offset == l.end || slices.ContainsFunc(l.items, func(i *sourceItem) bool { return i.from == offset })
}

// span returns up to a number of batches from an offset on. At the end it returns a barrier.
func (l *sourceLog) span(from int64, batches int) topic.Imported {
	if from < l.start {
		return topic.Imported{To: l.start, Trimmed: true}
	}
	span := topic.Imported{From: from, To: from}
	var last *sourceItem
	for _, item := range l.items {
		if item.from < from {
			continue
		}
		if last == nil || item.batch != last.batch {
			secondHole := last != nil && last.isHole() && item.isHole()
			if len(span.Batches) == batches || secondHole {
				break
			}
			span.Batches = appendRest(span.Batches, item.batch, from)
		}
		last, span.To = item, item.to
	}
	return span
}

// appendRest appends the records of a batch from an offset on, if there are any.
func appendRest(batches []topic.Batch, b *batch, from int64) []topic.Batch {
	rest := topic.Batch{Records: slices.DeleteFunc(slices.Clone(b.Records), func(r topic.Record) bool { return r.Offset < from })}
	if len(rest.Records) == 0 {
		return batches
	}
	if len(rest.Records) == len(b.Records) {
		rest.Packed = b.Packed
	}
	rest.SentBytes = int64(61 + 30*len(rest.Records))
	return append(batches, rest)
}
