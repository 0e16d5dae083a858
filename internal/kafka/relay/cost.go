package relay

import (
	"cmp"
	"math"
	"time"
)

// Prices are in bytes that cross zones for the same money. On AWS a GB costs $0.02, a thousand PUTs
// $0.005, and a thousand GETs $0.0004.
const (
	putPrice = 250_000
	getPrice = 20_000
	// pointerPrice covers a pointer, its receipt and their packets.
	pointerPrice = 300
	// breakEven is the price of an object with two receivers.
	breakEven = putPrice + 2*getPrice

	// maxCredit keeps old savings from hiding a lasting loss.
	maxCredit = 100 * putPrice
	// A debt is forgiven after debtPause, so that the writer can try again. The pause doubles each
	// time up to maxDebtPause, and starts over once the writer has been in credit for recoveryTime.
	debtPause    = 10 * time.Second
	maxDebtPause = 6 * time.Hour
	recoveryTime = 5 * time.Minute
)

// saving is what a message of n bytes contributes to its object's price, after its pointer and
// up to half an hour of storage.
func saving(n int) int { return n - n/1000 - pointerPrice }

// ledger compares what relaying has saved with what it has cost, including failed and repeated
// requests, which no plan can foresee. A writer in debt uploads nothing.
type ledger struct {
	balance   int
	since     time.Time     // when the balance last changed its sign
	lastPause time.Duration // 0 after a recovery
}

func (l *ledger) add(now time.Time, bytes int) {
	pause := min(max(2*l.lastPause, debtPause), maxDebtPause)
	if l.balance < 0 && now.Sub(l.since) >= pause {
		l.balance = 0
		l.lastPause = pause
	}
	if l.balance > 0 && now.Sub(l.since) >= recoveryTime {
		l.lastPause = 0
	}
	next := min(l.balance+bytes, maxCredit)
	if cmp.Compare(next, 0) != cmp.Compare(l.balance, 0) {
		l.since = now
	}
	l.balance = next
}

func (l *ledger) inDebt(now time.Time) bool {
	l.add(now, 0)
	return l.balance < 0
}

// movingSum approximates the bytes of the last period.
type movingSum struct {
	bytes float64
	at    time.Time
}

func (s movingSum) value(now time.Time, period time.Duration) float64 {
	return s.bytes * math.Exp(-float64(now.Sub(s.at))/float64(period))
}

func (s *movingSum) add(now time.Time, period time.Duration, bytes int) {
	s.bytes = s.value(now, period) + float64(bytes)
	s.at = now
}

// suspension is a pause after a failure. It doubles while failures follow each other, up to 32 times the first.
type suspension struct {
	until  time.Time
	length time.Duration
}

// begin reports false during a pause, because requests that were in flight together fail together.
func (s *suspension) begin(now time.Time, first time.Duration) bool {
	if now.Before(s.until) {
		return false
	}
	if now.Sub(s.until) > 2*s.length {
		s.length = 0
	}
	s.length = min(max(2*s.length, first), 32*first)
	s.until = now.Add(s.length)
	return true
}
