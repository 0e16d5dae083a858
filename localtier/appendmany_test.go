package localtier

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/segment"
)

// manyAppends returns one row for each of n streams, whose producers have the streams' names.
func manyAppends(n int, sequence uint64, ack Ack) []StreamAppend {
	appends := make([]StreamAppend, n)
	for i := range appends {
		name := fmt.Sprint("s", i)
		appends[i] = StreamAppend{
			Stream: name, Rows: []segment.Row{{Payload: fmt.Append(nil, name, "-", sequence)}},
			Options: AppendOptions{Ack: ack, Producer: Producer{name, sequence}, ReportRepeat: true},
		}
	}
	return appends
}

func mustAppendMany(t *testing.T, wr *Writer, appends []StreamAppend) []StreamAppend {
	t.Helper()
	wr.AppendMany(t.Context(), appends)
	for _, a := range appends {
		noError(t, a.Err)
	}
	return appends
}

// noteStored tells checkStored about the appends that stored their row.
func (w *world) noteStored(appends []StreamAppend) {
	for _, a := range appends {
		if a.Err == nil && !a.Result.Repeated {
			w.acked[a.Stream] = append(w.acked[a.Stream], string(a.Rows[0].Payload))
		}
	}
}

func TestAppendManyCostsOneFsyncPerShard(t *testing.T) {
	const streams = 400
	withSlowBucket(t, 4, Config{}, func(t *testing.T, b *slowBucket) {
		appends := mustAppendMany(t, b.writer, manyAppends(streams, 1, AckLocal))
		before, calls := b.writer.Status(), int64(0)
		allocations := testing.AllocsPerRun(5, func() {
			for i := range appends {
				appends[i].Options.Producer.Sequence++
				appends[i].Rows[0].Time = 0
			}
			mustAppendMany(t, b.writer, appends)
			calls++
		})
		for i, after := range b.writer.Status() {
			if syncs := after.Log.Syncs - before[i].Log.Syncs; syncs != calls {
				t.Errorf("shard %d: %d fsyncs for %d calls", i, syncs, calls)
			}
		}
		if allocations > 3*streams {
			t.Errorf("%v allocations for %d streams", allocations, streams)
		}
	})
}

func TestAppendManyRetries(t *testing.T) {
	w := newWorld(t, 2)
	wr := w.open("a")
	for round, change := range []func(){
		func() {},
		func() { w.crash(wr, "a", "b"); wr = w.open("b") },
		func() { w.mustClose(wr); wr = w.open("empty", steal) },
		func() { w.mustClose(wr); w.reshard(3); wr = w.open("resharded") },
	} {
		half := mustAppendMany(t, wr, manyAppends(6, uint64(round), AckLocal))
		change()
		all := mustAppendMany(t, wr, manyAppends(12, uint64(round), AckLocal))
		for i, a := range all {
			want := a.Result
			want.Repeated = false
			if i < len(half) {
				want = half[i].Result
				want.Term, want.Repeated = a.Result.Term, true
			}
			if a.Result != want {
				t.Errorf("round %d, %s: %+v, want %+v", round, a.Stream, a.Result, want)
			}
		}
		w.noteStored(half)
		w.noteStored(all)
	}
	w.mustClose(wr)
	w.checkStored()
}

func TestAppendManyFailsEachAppendByItself(t *testing.T) {
	w := newWorld(t, 1)
	wr := w.open("a")
	w.noteStored(mustAppendMany(t, wr, manyAppends(9, 1, AckLocal)))
	appends := manyAppends(9, 2, AckLocal)
	appends[0].Stream = "~reserved"
	appends[1].Rows = nil
	appends[2].Options.Producer.Sequence = 5
	appends[3].Options.Producer.Sequence = 1
	appends[4].Options.IfLast = "none"
	appends[5].Options.Ack = "never"
	appends[6].Rows[0].Payload = make([]byte, segment.MaxFrameBytes)
	appends[7].Options.Producer = Producer{}
	wr.AppendMany(t.Context(), appends)
	for i, want := range []error{segment.ErrName, ErrInvalid, ErrSequence, ErrSequence, ErrCondition, ErrInvalid, ErrTooLarge, nil, nil} {
		if !errors.Is(appends[i].Err, want) {
			t.Errorf("append %d: %v, want %v", i, appends[i].Err, want)
		}
	}
	w.noteStored(appends)
	w.mustClose(wr)
	w.checkStored()
}

func TestAppendManyNamesEachStreamOfAnotherOwner(t *testing.T) {
	w := newWorld(t, 2)
	wr := w.open("a", func(o *Options) { o.Shards = []segment.Shard{1} })
	defer w.mustClose(wr)
	appends := manyAppends(12, 1, AckLocal)
	wr.AppendMany(t.Context(), appends)
	for _, a := range appends {
		if segment.ShardOf(a.Stream, 2) == 1 {
			noError(t, a.Err)
		} else if refusal, ok := errors.AsType[*NotOwnerError](a.Err); !ok || refusal.Stream != a.Stream {
			t.Errorf("%s: %v", a.Stream, a.Err)
		}
	}
}

func TestAppendManyHoldsOnlyAPausedStream(t *testing.T) {
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		_, resume, err := b.writer.PauseStreams(t.Context(), "s0", false)
		noError(t, err)
		time.AfterFunc(time.Second, func() {
			if next := b.writer.Status()[0].NextSeq; next != 3 {
				t.Errorf("during the pause, the next seq is %d, want 3", next)
			}
			resume()
		})
		if got := mustAppendMany(t, b.writer, manyAppends(3, 1, AckLocal))[0].Result; got.First != 3 {
			t.Errorf("the paused stream got %+v", got)
		}
	})
}

func TestAppendManyMeetsTheMinimumAck(t *testing.T) {
	for level, mirrored := range map[acklevel.Level]int64{acklevel.Mirrored: 5, acklevel.Shared: 0} {
		withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
			b.enableMirror()
			noError(t, acklevel.SetMinimum(t.Context(), b.writer.opts.Catalog, level))
			time.Sleep(2 * witnessEvery)
			before, _, _ := b.mirrorCounts()
			mustAppendMany(t, b.writer, manyAppends(5, 1, AckLocal))
			if s := b.writer.Status()[0]; s.MirrorAcks-before != mirrored || int64(s.Unabsorbed) != mirrored {
				t.Errorf("%s: %d mirrored appends, %d unpublished rows", level, s.MirrorAcks-before, s.Unabsorbed)
			}
		})
	}
}

// The appends span two segments, and the disk has space for only the first.
func TestAppendManyOnAFullDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("fills a segment")
	}
	w, disk, clock := newWorld(t, 1), &narrowFS{FS: osFS()}, &handClock{t: time.Now()}
	disk.left.Store(1 << 40)
	wr := w.open("a", func(o *Options) {
		o.Now, o.Config.WAL.FS, o.Config.WAL.SegmentBytes = clock.now, disk, segment.MinSegmentBytes
	})
	appends := manyAppends(4, 1, AckLocal)
	for _, i := range []int{0, 2} {
		appends[i].Rows[0].Payload = []byte(strings.Repeat("x", 10<<20))
	}
	disk.left.Store(15 << 20)
	wr.AppendMany(t.Context(), appends)
	for i, want := range []error{nil, nil, ErrDiskFull, ErrDiskFull} {
		if !errors.Is(appends[i].Err, want) {
			t.Fatalf("append %d: %v, want %v", i, appends[i].Err, want)
		}
	}
	w.noteStored(appends)
	disk.left.Store(1 << 40)
	clock.advance(2 * stallPause)
	for i, a := range mustAppendMany(t, wr, appends) {
		if a.Result.First != segment.Seq(i+1) || a.Result.Repeated != (i < 2) {
			t.Errorf("retry %d: %+v", i, a.Result)
		}
	}
	w.noteStored(appends)
	checkCarried(t, wr.shards[0])
	w.mustClose(wr)
	w.checkStored()
}
