package wal_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func TestIndexListsManyProducersOnlyWhenIdle(t *testing.T) {
	const path, count = shardDir + "/" + segment.IndexFile, 300
	for when, c := range map[string]struct {
		then   func(*testing.T, *wal.Log)
		listed int
	}{
		"growing": {func(*testing.T, *wal.Log) {}, 0},
		"idle":    {func(*testing.T, *wal.Log) { time.Sleep(time.Second) }, count},
		"closed":  {func(t *testing.T, l *wal.Log) { mustPut(t, l, "b"); mustClose(t, l) }, count},
	} {
		synctest.Test(t, func(t *testing.T) {
			fsys := powercut.New()
			l := fresh(t, fsys)
			defer func() { _ = l.Close() }() // its disk has no power by then
			var producers []segment.Producer
			for i := range count {
				producers = append(producers, putAs(t, l, fmt.Sprint("p", i), 1, "a"))
			}
			if when != "closed" {
				mustSeal(t, l) // so that the segment has exactly the recorded length
			}
			c.then(t, l)
			synctest.Wait()
			file := mustRead(t, fsys, path)
			x, err := segment.DecodeIndex(file)
			must(t, err)
			if len(x.Producers) != c.listed || x.NextSeq != l.State().Next {
				t.Errorf("%s: %d producers and next seq %d, want %d and %d", when, len(x.Producers), x.NextSeq, c.listed, l.State().Next)
			}
			crashed := fsys.Cut(0)
			mustWrite(t, crashed, path, file)
			reopened, err := wal.Open(t.Context(), shardDir, config(crashed), nil)
			must(t, err)
			wantCarried(t, when, reopened, nil, producers)
			mustClose(t, reopened)
		})
	}
}
