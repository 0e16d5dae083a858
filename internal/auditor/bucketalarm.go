package auditor

import (
	"context"
	"sync"
	"time"
)

// bucketAlarmEvery repeats an alarm before status stops showing it, which is after a day.
const bucketAlarmEvery = 6 * time.Hour

// bucketAlarm holds the buckets that have one kind of unsafe setting. The zero value has none.
type bucketAlarm struct {
	mu       sync.Mutex
	recorded map[string]time.Time // by bucket name: when its alarm was last recorded
}

func (b *bucketAlarm) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.recorded)
}

func (b *bucketAlarm) has(bucket string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, raised := b.recorded[bucket]
	return raised
}

func (b *bucketAlarm) clear(bucket string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.recorded, bucket)
}

// raise adds the bucket, and calls record unless that succeeded within bucketAlarmEvery.
func (b *bucketAlarm) raise(ctx context.Context, bucket string, now time.Time, record func(context.Context) error) error {
	b.mu.Lock()
	if b.recorded == nil {
		b.recorded = map[string]time.Time{}
	}
	last := b.recorded[bucket]
	b.recorded[bucket] = last
	b.mu.Unlock()
	if !last.IsZero() && now.Sub(last) < bucketAlarmEvery {
		return nil
	}
	if err := record(ctx); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recorded[bucket] = now
	return nil
}
