package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/sqlite"
	resources "github.com/strandline/strandline/internal/selftest/usage"
	"github.com/strandline/strandline/segment"
)

var duBenchStreams = flag.Int("du-streams", 2000, "number of streams in BenchmarkDu")

// BenchmarkDu compares du with streams --long, with all streams at one level. peak-MiB is the growth
// of the resident memory during the command.
func BenchmarkDu(b *testing.B) {
	dir := b.TempDir()
	command := func(b *testing.B, args string) {
		var errs strings.Builder
		if code := run(b.Context(), with(strings.Fields(args), "--dir", dir), streams{in: strings.NewReader(""), out: io.Discard, err: &errs}); code != exitOK {
			b.Fatalf("%s: exit code %d: %s", args, code, &errs)
		}
	}
	command(b, "topology set --shards 1")
	loadFlatStreams(b, filepath.Join(dir, "catalog.db"), *duBenchStreams)
	for _, args := range []string{"du", "streams --long"} {
		b.Run(args, func(b *testing.B) {
			peak := resources.WatchResident()
			for b.Loop() {
				command(b, args)
			}
			b.ReportMetric(float64(peak())/(1<<20), "peak-MiB")
		})
	}
}

// loadFlatStreams fills a catalog with streams of one row each, in packs that the bucket does not have.
func loadFlatStreams(b *testing.B, path string, count int) {
	const perPack, rowBytes = 5000, 100
	db, err := sqlite.Open(b.Context(), sqlite.Options{Path: path})
	if err != nil {
		b.Fatal(err)
	}
	chain := segment.Chain{Epoch: 1}
	err = db.Load(b.Context(), func(yield func(*catalog.LoadPage) bool) {
		for first := 1; first <= count; first += perPack {
			var page catalog.LoadPage
			key := fmt.Sprintf("%s%s/%016x-%016x", segment.PackPrefix, chain, first, first)
			for i := first; i < min(first+perPack, count+1); i++ {
				s := catalog.Stream{ID: int64(i), Name: fmt.Sprintf("stream-%d", i), Last: segment.Pos{Epoch: 1, Seq: segment.Seq(i)}}
				page.Streams = append(page.Streams, catalog.LoadStream{Stream: s})
				page.Refs = append(page.Refs, catalog.Ref{
					StreamID: s.ID, Stream: s.Name, Chain: chain, First: s.Last.Seq, Last: s.Last.Seq, Rows: 1,
					Key: key, Kind: catalog.RefPack, Class: segment.ClassStandard,
					Chunks: 1, Offset: int64(i-first) * rowBytes, Stored: rowBytes, Raw: rowBytes, Bytes: rowBytes,
				})
			}
			// Without an arrival time, streams --long would make a second query for each stream.
			slot := catalog.SlotRow{Chain: chain, ID: segment.ID(first/perPack + 1), First: segment.Seq(first), Next: segment.Seq(first + len(page.Refs))}
			page.Slots = []catalog.LoadSlot{{SlotRow: slot}}
			if !yield(&page) {
				return
			}
		}
	})
	if err := errors.Join(err, db.Close()); err != nil {
		b.Fatal(err)
	}
}
