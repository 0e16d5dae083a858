package localtier

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// enableMirror also opens every gate, and creates the first key.
func (b *slowBucket) enableMirror() mirrortable.Store {
	table := b.writer.opts.mirror
	noError(b.t, table.Enable(b.t.Context()))
	for _, stream := range b.streams {
		b.append(stream, 0, AckShared)
	}
	b.append(b.streams[0], 0, AckMirrored)
	noError(b.t, b.writer.Flush(b.t.Context()))
	return table
}

func (b *slowBucket) append(stream string, size int, ack Ack) {
	b.t.Helper()
	_, err := b.writer.Append(b.t.Context(), stream, []segment.Row{{Payload: make([]byte, size)}}, ack)
	noError(b.t, err)
}

func (b *slowBucket) mirrorCounts() (acks, fallbacks, bytes int64) {
	for _, s := range b.writer.Status() {
		acks, fallbacks, bytes = acks+s.MirrorAcks, fallbacks+s.MirrorFallbacks, bytes+s.MirrorBytes
	}
	return acks, fallbacks, bytes
}

func TestMirroredCostsThePutsOfLocalPlusKeys(t *testing.T) {
	if testing.Short() {
		t.Skip("uses large inputs")
	}
	t.Parallel()
	const appends, every = 3600, time.Second
	puts := map[Ack]int64{}
	for _, ack := range []Ack{AckLocal, AckMirrored} {
		withSlowBucket(t, 4, Config{}, func(t *testing.T, b *slowBucket) {
			table := b.enableMirror()
			before, largest := b.puts.Load(), 0
			for i := range appends {
				b.append(b.streams[i%4], 100, ack)
				status, err := table.Status(t.Context())
				noError(t, err)
				pieces := 0
				for _, e := range status.Extents {
					pieces += e.Pieces
				}
				largest = max(largest, pieces)
				time.Sleep(every)
			}
			time.Sleep(time.Minute)
			puts[ack] = b.puts.Load() - before
			if _, fallbacks, bytes := b.mirrorCounts(); fallbacks > 0 || bytes > 0 || largest > 16 {
				t.Errorf("%s: %d fallbacks, %d bytes left, and up to %d pieces", ack, fallbacks, bytes, largest)
			}
			if time.Sleep(time.Hour); b.puts.Load()-before != puts[ack] {
				t.Errorf("%s: the idle writer made a PUT", ack)
			}
		})
	}
	if keys := puts[AckMirrored] - puts[AckLocal]; keys != 6 {
		t.Errorf("an hour took %v PUTs, want 6 more for the keys", puts)
	}
}

// A purge waits for the keys of all streams, and a key for the rows that it encrypts.
func TestALongSegmentAgeDoesNotHoldMirrorKeys(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 2, Config{WAL: wal.Config{SegmentAge: 24 * time.Hour}}, func(t *testing.T, b *slowBucket) {
		table := b.enableMirror()
		b.append(b.streams[1], 10, AckLocal)
		for round := range 3 {
			for range 4 {
				b.append(b.streams[0], 10, AckMirrored)
				time.Sleep(mirrortable.MaxSealDelay / 5)
			}
			if _, _, bytes := b.mirrorCounts(); bytes == 0 {
				t.Errorf("round %d: the rows were published early", round)
			}
			time.Sleep(mirrortable.MaxSealDelay/5 + 10*time.Second)
			status, err := table.Status(t.Context())
			noError(t, err)
			if len(status.Extents) > 0 {
				t.Errorf("round %d: the mirror still has %+v", round, status.Extents)
			}
		}
		before := b.puts.Load()
		noError(t, b.writer.Flush(t.Context()))
		if puts := b.puts.Load() - before; puts != 1 {
			t.Errorf("the flush made %d PUTs, want one for the shard with only a local row", puts)
		}
	})
}

func TestMirrorOverloadFallsBackToTheBucket(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cfg  Config
		size int
	}{
		"rate":      {Config{MirrorRate: 4 << 10}, 8 << 10},
		"cap":       {Config{MirrorMax: 4 << 10}, 8 << 10},
		"too large": {Config{}, 5 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withSlowBucket(t, 1, c.cfg, func(t *testing.T, b *slowBucket) {
				b.enableMirror()
				b.appendMirrored(b.streams[0], incompressible(c.size))
				if _, fallbacks, _ := b.mirrorCounts(); fallbacks != 1 || b.writer.Status()[0].Unabsorbed > 0 {
					t.Errorf("got %d fallbacks and status %+v, want the row in the bucket", fallbacks, b.writer.Status()[0])
				}
				b.append(b.streams[0], 10, AckMirrored)
				if acks, fallbacks, _ := b.mirrorCounts(); acks != 2 || fallbacks != 1 {
					t.Errorf("got %d mirrored appends and %d fallbacks, want the mirror in use again", acks, fallbacks)
				}
			})
		})
	}
}

func TestMirroredAppendsOutlastABucketOutage(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		b.enableMirror()
		b.down.Store(true)
		for range 60 { // past the time for a new key
			b.append(b.streams[0], 10, AckMirrored)
			time.Sleep(15 * time.Second)
		}
		b.down.Store(false)
		if _, fallbacks, bytes := b.mirrorCounts(); fallbacks > 0 || bytes == 0 {
			t.Errorf("got %d fallbacks and %d mirrored bytes", fallbacks, bytes)
		}
	})
}

func TestDefaultAckFollowsTheMirror(t *testing.T) {
	t.Parallel()
	for configured, want := range map[Ack][2]Ack{AckDefault: {AckLocal, AckMirrored}, AckLocal: {AckLocal, AckLocal}, AckShared: {AckShared, AckShared}} {
		withSlowBucket(t, 1, Config{Ack: configured}, func(t *testing.T, b *slowBucket) {
			before := b.writer.DefaultAck()
			b.enableMirror()
			if got := [2]Ack{before, b.writer.DefaultAck()}; got != want {
				t.Errorf("with %q: got %v, want %v", configured, got, want)
			}
		})
	}
}

func TestMirroredWaitsForTheBucketWithoutAMirror(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	a := w.open("a")
	w.mustAppend(a, "s", AckMirrored, "row")
	if got := w.stored("s"); len(got) != 1 || a.Status()[0].MirrorFallbacks != 1 {
		t.Errorf("the bucket has %q, and the status is %+v", got, a.Status()[0])
	}
	w.mustClose(a)
}

// Appends and small uploads do not wait for the slots that take turns to be compressed.
func TestSlotsTakeTurnsToCompress(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 4, Config{}, func(t *testing.T, b *slowBucket) {
		b.enableMirror()
		encoders, busy := b.writer.shards[0].limits.uploads.encoders, int64(0)
		for encoders.TryAcquire(1) {
			busy++
		}
		before := b.puts.Load()
		for _, stream := range b.streams[1:] {
			b.append(stream, minQueuedEncode, AckMirrored)
		}
		time.Sleep(time.Minute)
		b.append(b.streams[1], 1, AckMirrored)
		b.append(b.streams[0], 1, AckShared)
		puts := b.puts.Load() - before
		encoders.Release(busy)
		noError(t, b.writer.Flush(t.Context()))
		if _, fallbacks, _ := b.mirrorCounts(); puts != 1 || fallbacks != 0 {
			t.Errorf("%d uploads and %d fallbacks while no encoder was free, want 1 and 0", puts, fallbacks)
		}
	})
}
