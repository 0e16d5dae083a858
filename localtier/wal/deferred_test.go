package wal_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier/wal"
)

func TestDeferredAppendsShareAnFsync(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *wal.Log){
		"another append": func(t *testing.T, l *wal.Log) { mustPut(t, l, "now") },
		"a seal":         func(t *testing.T, l *wal.Log) { mustSeal(t, l) },
		"their wait":     func(*testing.T, *wal.Log) { time.Sleep(time.Second) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := fresh(t, powercut.New())
			defer mustClose(t, l)
			before, start := l.Metrics().Syncs, time.Now()
			for range 3 {
				if _, err := l.AppendWith(t.Context(), batch("later"), wal.AppendOptions{Delay: time.Second}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
			end(t, l)
			synctest.Wait()
			if syncs, waited := l.Metrics().Syncs-before, time.Since(start) > 0; syncs != 1 || l.Unflushed() != 0 || waited != (name == "their wait") {
				t.Errorf("after %s: %d fsyncs, %d bytes unwritten, waited: %t", name, syncs, l.Unflushed(), waited)
			}
		})
	}
}

func TestAppendsTogetherShareAnFsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := fresh(t, powercut.New())
		defer mustClose(t, l)
		before := l.Metrics().Syncs
		l.Together(func() {
			for range 3 {
				_, err := l.AppendBatch(t.Context(), batch("row"))
				must(t, err)
				synctest.Wait()
			}
		})
		synctest.Wait()
		if syncs := l.Metrics().Syncs - before; syncs != 1 || l.Unflushed() != 0 {
			t.Errorf("%d fsyncs, %d bytes unwritten", syncs, l.Unflushed())
		}
	})
}
