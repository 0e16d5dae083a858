package kafka

import (
	"context"
	"time"
)

const (
	// freeLookups is how often a client may repeat a lookup in quick succession without a delay.
	freeLookups = 20
	// lookupDelay is half of the clients' default backoff between retries.
	lookupDelay = 50 * time.Millisecond
)

// repeatedLookups slows a client that asks for the same coordinator in a tight loop. Java's
// transactional producer does that, with no backoff, for as long as its coordinator is unreachable.
// Many such producers would saturate the writers that remain after a failure.
type repeatedLookups struct {
	key      string
	repeats  int
	answered time.Time
}

// pace returns when the lookup may be answered.
func (l *repeatedLookups) pace(ctx context.Context, key string) {
	defer func() { l.answered = time.Now() }()
	atOnce := time.Since(l.answered) < lookupDelay
	if !atOnce || key != l.key {
		l.key, l.repeats = key, 0
		return
	}
	l.repeats++
	if l.repeats <= freeLookups {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(lookupDelay):
	}
}
