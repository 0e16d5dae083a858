//go:build unix

package cluster

import (
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// stage is a step in the life of one of the application's records.
type stage int

const (
	acknowledged stage = iota
	consumed           // by the group
	copied             // by a transaction, and read from its output
	stages
)

func (s stage) String() string { return [stages]string{"producer", "group", "transactions"}[s] }

// longestAbortedRun exceeds the offsets that markers and aborted records use between two committed records.
const longestAbortedRun = 100_000

// gameRecord is what the application has seen of the record that one tick sent to a partition.
type gameRecord struct {
	reached     [stages]bool
	offset      [stages]int64
	transaction string
	reread      [stages]bool
}

// gameLedger checks one partition of the input, and its copy. Ticks count from 1.
type gameLedger struct {
	complain func(format string, args ...any)
	records  []gameRecord  // by tick
	newest   [stages]int   // tick
	next     [stages]int64 // offset
	gaps     [stages]int64 // how often the offsets may still skip by topic.LossGap
	judged   int           // tick
}

func (l *gameLedger) allowGaps(n int) {
	for s := range l.gaps {
		l.gaps[s] = int64(n)
	}
}

func (l *gameLedger) record(tick int) *gameRecord {
	for len(l.records) <= tick {
		l.records = append(l.records, gameRecord{})
	}
	return &l.records[tick]
}

// enter notes that a record reached a stage, and reports whether that is progress. A group may
// read a record again, but only at the same offset.
func (l *gameLedger) enter(s stage, o observation) bool {
	r := l.record(o.Number)
	if r.reached[s] {
		if r.offset[s] != o.Offset {
			l.complain("duplicate: the %s saw record %d at offsets %d and %d", s, o.Number, r.offset[s], o.Offset)
			l.next[s] = max(l.next[s], o.Offset+1)
		}
		return false
	}
	r.reached[s], r.offset[s] = true, o.Offset
	switch s {
	case consumed:
		l.checkOrder(s, o, 0)
	case copied:
		r.transaction = o.Text
		l.checkOrder(s, o, longestAbortedRun)
	}
	l.newest[s], l.next[s] = max(l.newest[s], o.Number), o.Offset+1
	return true
}

func (l *gameLedger) checkOrder(s stage, o observation, maySkip int64) {
	skipped := o.Offset - l.next[s]
	if gaps := skipped / topic.LossGap; gaps > 0 && gaps <= l.gaps[s] {
		l.gaps[s] -= gaps
		skipped %= topic.LossGap
	}
	if skipped < 0 || skipped > maySkip {
		l.complain("jump: the %s saw offset %d after %d", s, o.Offset, l.next[s]-1)
	}
	if o.Number < l.newest[s] {
		l.complain("order: the %s saw record %d after %d", s, o.Number, l.newest[s])
	}
}

// passed is the newest tick that every stage has reached.
func (l *gameLedger) passed() int { return slices.Min(l.newest[:]) }

// judge compares the stages of the records that have passed since the last call, and counts them.
// A record whose send failed may be stored or not.
func (l *gameLedger) judge(aborted map[string]bool) (count int) {
	for ; l.judged < l.passed(); count++ {
		l.judged++
		r := l.record(l.judged)
		hasOffset := r.reached[acknowledged] && r.offset[acknowledged] >= 0 // the response to a retry may have none
		switch {
		case r.reached[acknowledged] && !r.reached[consumed]:
			l.complain("loss: the group never saw record %d, acknowledged at offset %d", l.judged, r.offset[acknowledged])
		case hasOffset && r.offset[acknowledged] != r.offset[consumed]:
			l.complain("moved: record %d was acknowledged at offset %d and read at %d", l.judged, r.offset[acknowledged], r.offset[consumed])
		case r.reached[consumed] != r.reached[copied]:
			l.complain("loss: record %d is in only one topic (input %t, output %t)", l.judged, r.reached[consumed], r.reached[copied])
		case aborted[r.transaction]:
			l.complain("aborted: record %d of transaction %s was read as committed", l.judged, r.transaction)
		}
	}
	return count
}

// enterReread compares what a new consumer finds with what was read the first time.
func (l *gameLedger) enterReread(s stage, o observation) {
	if o.Number > l.judged {
		return
	}
	r := l.record(o.Number)
	r.reread[s] = true
	if !r.reached[s] || r.offset[s] != o.Offset {
		l.complain("moved: a new consumer found record %d at offset %d, where the %s did not see it", o.Number, o.Offset, s)
	}
}

// judgeReread requires that the new consumer found every judged record from a tick on, and counts them.
func (l *gameLedger) judgeReread(from int) (count int) {
	for tick := from; tick <= l.judged; tick++ {
		r := l.record(tick)
		for _, s := range []stage{consumed, copied} {
			if r.reached[s] && !r.reread[s] {
				l.complain("loss: a new consumer did not find record %d, which the %s saw at offset %d", tick, s, r.offset[s])
			}
		}
		r.reread = [stages]bool{}
		count++
	}
	return count
}
