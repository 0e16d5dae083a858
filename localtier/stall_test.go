package localtier

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func (f *fleet) expectStall(w *fleetWriter, wait time.Duration, want bool) {
	f.Helper()
	for end := time.Now().Add(wait); time.Now().Before(end); time.Sleep(5 * time.Second) {
		w.Status()
	}
	if got := w.Status()[0].Stalled; (got != "") != want {
		f.Fatalf("Stalled is %q", got)
	}
}

func TestPublishingStalls(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"bucket fails", "catalog hangs"} {
		withFleet(t, 1, func(f *fleet) {
			w := f.start("a")
			f.expectStall(w, 2*time.Minute, false)
			repaired := make(chan struct{})
			hang := func(v verbs.Verb) {
				if v.Name == "AbsorbSlot" {
					<-repaired
				}
			}
			w.onVerb.Store(&hang)
			w.noBucket.Store(fault == "bucket fails")
			noError(f.T, w.put(AckLocal))
			f.expectStall(w, 30*time.Second, false)
			f.expectStall(w, 50*time.Second, true)
			noError(f.T, w.Ready()) // it still takes local appends
			close(repaired)
			w.noBucket.Store(false)
			f.expectStall(w, time.Minute, false)
		})
	}
}

func TestLongSegmentAgeIsNoStall(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a", func(o *Options) { o.Config.WAL.SegmentAge = time.Hour })
		noError(f.T, w.put(AckLocal))
		f.expectStall(w, 3*time.Minute, false)
	})
}

func TestFullBacklogIsNotReady(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a", func(o *Options) {
			o.Config.WAL.SegmentBytes, o.Config.MaxUnpublished = segment.MinSegmentBytes, 4*segment.MinSegmentBytes
		})
		w.noBucket.Store(true)
		rows := []segment.Row{{Payload: make([]byte, 1<<20)}}
		for err := error(nil); err == nil; {
			_, err = w.Append(f.Context(), "s", rows, AckLocal)
		}
		time.Sleep(20 * time.Second)
		if _, full := errors.AsType[*BackpressureError](w.Ready()); !full {
			f.Errorf("Ready() = %v", w.Ready())
		}
		w.noBucket.Store(false)
		time.Sleep(time.Minute)
		noError(f.T, w.Ready())
	})
}

// hangingFS makes each sync of a new file wait while its gate holds a channel that is open.
type hangingFS struct {
	wal.FS
	gate *atomic.Pointer[chan struct{}]
}

type hangingFile struct {
	wal.File
	gate *atomic.Pointer[chan struct{}]
}

func (g hangingFS) Create(name string) (wal.File, error) {
	file, err := g.FS.Create(name)
	return hangingFile{file, g.gate}, err
}

func (g hangingFS) OpenWrite(name string) (wal.File, error) {
	file, err := g.FS.OpenWrite(name)
	return hangingFile{file, g.gate}, err
}

func (g hangingFile) Sync() error {
	if gate := g.gate.Load(); gate != nil {
		<-*gate
	}
	return g.File.Sync()
}

func TestHungDiskIsNotReady(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		var gate atomic.Pointer[chan struct{}]
		w := f.start("a", func(o *Options) { o.Config.WAL.FS = hangingFS{wal.OSFS(false), &gate} })
		noError(f.T, w.put(AckLocal))
		repaired, appended := make(chan struct{}), make(chan error)
		gate.Store(&repaired)
		go func() { appended <- w.put(AckLocal) }()
		f.expectStall(w, 75*time.Second, true)
		if w.Ready() == nil {
			f.Error("the writer is ready")
		}
		close(repaired)
		noError(f.T, <-appended)
		f.expectStall(w, 5*time.Second, false)
		noError(f.T, w.Ready())
	})
}
