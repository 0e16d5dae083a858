package localtier

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/segment"
)

const testMirrorRate = 64 << 10

func (b *slowBucket) appendMirrored(stream string, payload []byte) {
	if _, err := b.writer.Append(b.t.Context(), stream, []segment.Row{{Payload: payload}}, AckMirrored); err != nil {
		b.t.Error(err)
	}
}

func TestAboveTheMirrorRateAShardStaysOnTheBucket(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{MirrorRate: testMirrorRate}, func(t *testing.T, b *slowBucket) {
		const perSecond, atLimit = 20, testMirrorRate / 20
		b.enableMirror()
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, c := range []struct {
			load     string
			payload  func() []byte
			mirrored bool
		}{
			{"compressible", func() []byte { return make([]byte, 4*atLimit) }, true},
			{"twice the limit", func() []byte { return incompressible(2 * atLimit) }, false},
			{"half the limit", func() []byte { return incompressible(atLimit / 2) }, true},
			{"above it again", func() []byte { return incompressible(2 * atLimit) }, false},
			{"compressible again", func() []byte { return make([]byte, 2*atLimit) }, true},
		} {
			run := func(seconds int) (acks, fallbacks, _ int64) {
				for range seconds * perSecond {
					wg.Go(func() { b.appendMirrored(b.streams[0], c.payload()) })
					time.Sleep(time.Second / perSecond)
				}
				return b.mirrorCounts()
			}
			acks, fallbacks, _ := run(10)
			if a, f, _ := run(5); (a > acks) != c.mirrored || (f > fallbacks) == c.mirrored {
				t.Errorf("%s: %d appends were mirrored and %d waited for the bucket", c.load, a-acks, f-fallbacks)
			}
		}
	})
}

// Such a client would be far slower on the bucket.
func TestAClientThatWaitsIsHeldToTheMirrorRate(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{MirrorRate: testMirrorRate}, func(t *testing.T, b *slowBucket) {
		b.enableMirror()
		for start := time.Now(); time.Since(start) < 4*time.Second; {
			b.appendMirrored("s", incompressible(2<<10))
		}
		if _, fallbacks, bytes := b.mirrorCounts(); fallbacks > 0 || bytes > 5*testMirrorRate+4<<10 || bytes < 4*testMirrorRate {
			t.Errorf("%d fallbacks, and %d bytes were mirrored", fallbacks, bytes)
		}
	})
}

func TestStatusNamesAProducerThatTheMirrorRateLimits(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{MirrorRate: 8 << 10}, func(t *testing.T, b *slowBucket) {
		b.produceBlocked(1, 70, "app")
		b.enableMirror()
		if b.produceBlocked(1, 1, "app"); b.writer.Status()[0].Blocked != "" {
			t.Error("the status still advises turning the mirror on")
		}
		b.produceBlocked(1, 300, "app")
		if got := b.writer.Status()[0].Blocked; !strings.Contains(got, "app") || !strings.Contains(got, "--mirror-rate") {
			t.Errorf("the status is %q", got)
		}
	})
}
