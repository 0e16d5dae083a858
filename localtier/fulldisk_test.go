package localtier

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/strandline/strandline/internal/harness/powercut"
)

func TestRestartOnFullDiskPublishes(t *testing.T) {
	for _, free := range []int64{0, 30, 100, 300, 5000} {
		t.Run(fmt.Sprint(free), func(t *testing.T) {
			w, disk := newWorld(t, 1), powercut.New()
			on := func(o *Options) { o.Config.WAL.FS = disk }
			w.mustClose(w.open("a", on))
			crashed := w.open("a", on)
			var multipart strings.Builder
			for multipart.Len() < 200<<10 {
				multipart.WriteString(rand.Text())
			}
			w.mustAppend(crashed, "s", AckLocal, "small", multipart.String())
			abandon(t, crashed)

			disk.SetFree(free)
			restarted := w.open("a", on)
			if err := restarted.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			w.checkStored()
			abandon(t, restarted)

			disk.SetFree(0)
			restarted = w.open("a", on)
			disk.SetFree(-1)
			w.mustAppend(restarted, "s", AckShared, "after")
			w.mustClose(restarted)
			w.checkStored()
		})
	}
}

func TestRestartThatCannotSealKeepsTermsApart(t *testing.T) {
	w, disk := newWorld(t, 1), powercut.New()
	on := func(o *Options) { o.Config.WAL.FS = disk }
	crashed := w.open("a", on)
	w.mustAppend(crashed, "s", AckLocal, "before")
	abandon(t, crashed)
	var freed atomic.Bool
	disk.Inject(func(op powercut.Op) error {
		if op.Kind == powercut.KindWrite && op.Off > 0 && !freed.Load() {
			return syscall.ENOSPC
		}
		return nil
	})
	restarted := w.open("a", on)
	s := restarted.shards[0]
	eventually(t, s, "the retry of the seal fails", func() bool {
		s.progress.mu.Lock()
		defer s.progress.mu.Unlock()
		return s.progress.lastErr != nil
	})
	freed.Store(true)
	w.mustAppend(restarted, "s", AckLocal, "after")
	if got := s.wal.State().Start.Term; got != s.term {
		t.Errorf("a row of term %d is in a segment of term %d", s.term, got)
	}
	w.mustClose(restarted)
	w.checkStored()
}
