//go:build unix

package cluster

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// partitionLedger is what Kafka clients were told about one partition. Every record has a
// different value. It is safe for concurrent use.
type partitionLedger struct {
	stream   string
	complain func(format string, args ...any)

	mu      sync.Mutex
	sent    map[string]sentRecord // by value
	told    map[int64]string      // the value that a producer or a consumer got for an offset
	reached map[string]int64      // by consumer group: after the highest offset that it got
	jumps   []jump
	losses  []catalogLoss
}

type sentRecord struct {
	producer, number int
	offset           int64 // -1 until it is acknowledged
}

// jump is a range of offsets that a group passed without getting them.
type jump struct {
	group    string
	from, to int64
}

// catalogLoss is a rebuild that did not have the previous catalog's mirror. It may leave a gap in
// the offsets. Records may be missing only there, and only if they were mirrored and unpublished.
type catalogLoss struct {
	mirroring bool // at the time of the loss
	published pos  // the partition's last row in the bucket before the loss
	resumed   pos  // the start of the rebuild's epoch
}

func newPartitionLedger(stream string, complain func(string, ...any)) *partitionLedger {
	return &partitionLedger{stream: stream, complain: complain, sent: map[string]sentRecord{}, told: map[int64]string{}, reached: map[string]int64{}}
}

// send returns a new value.
func (l *partitionLedger) send(producer int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.sent)
	value := fmt.Sprintf("%s record %d of producer %d %0*d", l.stream, n, producer, n*37%400, 0)
	l.sent[value] = sentRecord{producer, n, -1}
	return value
}

func (l *partitionLedger) ack(offset int64, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.sent[value]
	s.offset = offset
	l.sent[value] = s
	l.tell("a producer", offset, value)
}

// consume returns whether the group had already passed the offset.
func (l *partitionLedger) consume(group string, offset int64, value string) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tell(group, offset, value)
	next := l.reached[group]
	if offset > next {
		l.jumps = append(l.jumps, jump{group, next, offset})
	}
	l.reached[group] = max(next, offset+1)
	return offset < next
}

func (l *partitionLedger) tell(who string, offset int64, value string) {
	if was, ok := l.told[offset]; ok && was != value {
		l.complain("changed: %s got %.50q for offset %d, which was %.50q", who, value, offset, was)
	}
	l.told[offset] = value
}

func (l *partitionLedger) lose(x catalogLoss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.losses = append(l.losses, x)
}

// next returns the offset after the highest that a group got, or that anybody got if group is empty.
func (l *partitionLedger) next(group string) (next int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if group != "" {
		return l.reached[group]
	}
	for offset := range l.told {
		next = max(next, offset+1)
	}
	return next
}

// judge compares all of the partition's rows with the ledger, once every record is acknowledged.
// It returns how many offsets went with a lost catalog.
func (l *partitionLedger) judge(rows []row) (lost int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	stored, places, latest := map[int64]string{}, map[string]int64{}, map[int]int{}
	for _, r := range rows {
		s, sent := l.sent[r.payload]
		switch at, twice := places[r.payload]; {
		case !sent:
			l.complain("damage: nobody sent %.50q at offset %d of %s", r.payload, r.offset, l.stream)
		case twice:
			l.complain("twice: %.50q is at offsets %d and %d", r.payload, at, r.offset)
		case s.offset != r.offset:
			l.complain("moved: %.50q is at offset %d, and was acknowledged at %d", r.payload, r.offset, s.offset)
		case s.number < latest[s.producer]:
			l.complain("disorder: %.50q is after record %d", r.payload, latest[s.producer])
		}
		stored[r.offset], places[r.payload], latest[s.producer] = r.payload, r.offset, s.number
		for _, j := range l.jumps {
			if j.from <= r.offset && r.offset < j.to {
				l.complain("skipped: %s went from offset %d to %d, past %.50q", j.group, j.from, j.to, r.payload)
			}
		}
	}
	excused := l.judgeGaps(rows)
	for _, offset := range slices.Sorted(maps.Keys(l.told)) {
		switch value, ok := stored[offset]; {
		case !ok && slices.ContainsFunc(excused, func(j jump) bool { return j.from <= offset && offset < j.to }):
			lost++
		case value != l.told[offset]:
			l.complain("loss: offset %d has %.50q, and clients got %.50q", offset, value, l.told[offset])
		}
	}
	return lost
}

// judgeGaps requires dense offsets, except at a lost catalog. It returns the gaps that may have
// had records.
func (l *partitionLedger) judgeGaps(rows []row) (excused []jump) {
	before := row{offset: -1}
	for _, r := range rows {
		var gaps int64
		for _, x := range l.losses {
			if before.seq < x.resumed && x.resumed <= r.seq {
				if gaps++; x.mirroring && x.published <= before.seq && r.offset > before.offset+topic.LossGap {
					excused = append(excused, jump{from: before.offset + 1, to: r.offset})
				}
			}
		}
		if skipped := r.offset - before.offset - 1; skipped < 0 || skipped%topic.LossGap != 0 || skipped/topic.LossGap > gaps {
			l.complain("gap: %s has offset %d at %v after offset %d at %v", l.stream, r.offset, r.seq, before.offset, before.seq)
		}
		before = r
	}
	return excused
}
