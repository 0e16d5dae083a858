package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/segment"
)

// rulePrefix is the promise of a prefix cursor:
//
//   - A member receives a row only after every earlier row of its stream was handled or erased. Deleted rows are
//     exempt only once a member has asked to skip them.
//   - An acknowledged row is not delivered again.
//   - While two members have their leases, they do not work on the same stream.
//   - An acknowledgement is refused once another member has received one of its rows.
const rulePrefix Rule = "prefix cursor"

// prefixLedger is what the members of a run's prefix cursor have seen. The sim's applying lock guards it.
type prefixLedger struct {
	batches []*prefixBatch
	// mayOmit means that a member has asked to skip deleted rows, or that a delete preceded the cursor.
	mayOmit bool
	cuts    int // that the operator has begun
}

// prefixBatch is one pull. Its times are zero until the event has happened.
type prefixBatch struct {
	member                           *prefixMember
	lines                            []line
	pulled, received, handled, acked time.Time
}

func (b *prefixBatch) sharesRow(other *prefixBatch) bool {
	return slices.ContainsFunc(b.lines, func(l line) bool { return other.has(l.row()) })
}

func (b *prefixBatch) has(row got) bool {
	return slices.ContainsFunc(b.lines, func(l line) bool { return l.row() == row })
}

func (b *prefixBatch) sharesStream(other *prefixBatch) bool {
	return slices.ContainsFunc(b.lines, func(l line) bool {
		return slices.ContainsFunc(other.lines, func(o line) bool { return o.Stream == l.Stream })
	})
}

func (k *checker) beginPull(m *prefixMember, skips bool) *prefixBatch {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	k.prefix.mayOmit = k.prefix.mayOmit || skips
	m.leaseEnd = time.Now().Add(certainLease)
	return &prefixBatch{member: m, pulled: time.Now()}
}

func (k *checker) renewed(m *prefixMember, began time.Time) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if time.Now().Before(m.leaseEnd) {
		m.leaseEnd = began.Add(certainLease)
	}
}

func (k *checker) receivedBatch(b *prefixBatch, lines []line) {
	earlier, mayOmit := k.addBatch(b, lines)
	var streams []string
	for i := range lines {
		if !slices.Contains(streams, lines[i].Stream) {
			streams = append(streams, lines[i].Stream)
		}
	}
	for _, stream := range streams {
		rows := slices.DeleteFunc(slices.Clone(lines), func(l line) bool { return l.Stream != stream })
		k.atEnd(stream, func(t *timeline, live segment.Pos) {
			if !mayOmit {
				live = segment.Pos{}
			}
			k.checkStreamOfBatch(b, rows, earlier, t, live)
		})
	}
}

// addBatch checks a batch against the other members' batches, and returns those that were received before it.
func (k *checker) addBatch(b *prefixBatch, lines []line) (earlier []*prefixBatch, mayOmit bool) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	ledger, now := &k.prefix, time.Now()
	b.lines, b.received = lines, now
	for i := range lines {
		k.returned(b.member.name, b.pulled, k.model.byPayload[lines[i].text()])
	}
	if len(ledger.batches) == 0 && ledger.cuts > 0 {
		ledger.mayOmit = true
	}
	for _, other := range ledger.batches {
		if !other.acked.IsZero() && other.acked.Before(b.pulled) && b.sharesRow(other) {
			k.violated(rulePrefix, "%s received a row that %s had acknowledged", b.member.name, other.member.name)
		}
		bothLeased := now.Before(b.member.leaseEnd) && now.Before(other.member.leaseEnd) && !k.sim.clockStepped
		if other.handled.IsZero() && bothLeased && b.sharesStream(other) {
			k.violated(rulePrefix, "%s received rows of a stream that %s is working on", b.member.name, other.member.name)
		}
	}
	earlier = slices.Clone(ledger.batches)
	ledger.batches = append(ledger.batches, b)
	return earlier, ledger.mayOmit
}

// checkStreamOfBatch compares one stream's rows with the final history. Rows before live need not have been handled.
func (k *checker) checkStreamOfBatch(b *prefixBatch, rows []line, earlier []*prefixBatch, t *timeline, live segment.Pos) {
	who, stream := b.member.name, rows[0].Stream
	if !strings.HasPrefix(stream, k.sim.cfg.cursorPrefix()) {
		k.violated(rulePrefix, "%s received a row of %q, which lacks the prefix", who, stream)
	}
	next := t.find(live)
	for i := range rows {
		row := rows[i].row()
		if i > 0 && !rows[i-1].row().at.Less(row.at) && t.has(rows[i-1].row()) {
			k.violated(rulePrefix, "%s received %s of %q twice or out of order", who, row.at, stream)
		}
		if !t.has(row) { // a takeover has dropped it
			continue
		}
		for ; next < t.find(row.at); next++ {
			if k.erasableAt(stream, t.at[next]) != nil {
				continue
			}
			if !slices.ContainsFunc(earlier, func(e *prefixBatch) bool {
				return e.has(t.row(next)) && !e.handled.IsZero() && !e.handled.After(b.received)
			}) {
				k.violated(rulePrefix, "%s received %s of %q before any member had handled %s", who, row.at, stream, t.at[next])
				return
			}
		}
		next = max(next, t.find(row.at)+1)
	}
}

// beginAck ends the work on a batch. Call acked if the acknowledgement succeeds.
func (k *checker) beginAck(b *prefixBatch) (acked func()) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	b.handled = time.Now()
	moved := slices.ContainsFunc(k.prefix.batches, func(other *prefixBatch) bool { return other.pulled.After(b.received) && b.sharesRow(other) })
	return func() {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		if b.acked = time.Now(); moved {
			k.violated(rulePrefix, "%s acknowledged a batch after another member had received its rows", b.member.name)
		}
	}
}
