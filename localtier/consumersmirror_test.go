package localtier

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/segment"
)

func TestMirroredConsumerAcksNeedNoUploadAndSurviveTheDisk(t *testing.T) {
	t.Parallel()
	const rows = 40
	for name, published := range map[string]int{"live rows": 0, "a backlog": rows, "a backlog, then live rows": rows / 2} {
		withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
			ctx, o := t.Context(), b.writer.opts
			b.enableMirror()
			noError(t, acklevel.SetMinimum(ctx, o.Catalog, acklevel.Mirrored))
			time.Sleep(2 * witnessEvery)
			first := b.writer.Status()[0].NextSeq
			for range published {
				b.append("s", 1, AckMirrored)
			}
			mustCreate(t, b.writer, "worker", 0) // publishes those rows
			before := b.puts.Load()
			for i := range rows {
				if i >= published {
					b.append("s", 1, AckMirrored)
				}
				_, err := b.writer.Ack(ctx, 0, "worker", first+segment.Seq(i))
				noError(t, err)
			}
			if puts := b.puts.Load() - before; puts > 0 {
				t.Errorf("%s: %d acknowledgements took %d uploads", name, rows, puts)
			}

			abandon(t, b.writer)
			cfg := Config{MinFreeDisk: -1}
			cfg.WAL.FS = powercut.New()
			var err error
			b.writer, err = Open(ctx, Options{Dir: "/empty", Catalog: o.Catalog, Topology: o.Topology, Classes: o.Classes, Config: cfg, Steal: true})
			noError(t, err)
			if got, want := cursorsOf(t, b.writer, 0), fmt.Sprint("worker:", first+rows-1); got != want {
				t.Errorf("%s: the new owner has %q, want %q", name, got, want)
			}
		})
	}
}

func TestAReplacedOwnerCannotMoveACursorInTheCatalog(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		ctx, s := t.Context(), b.writer.shards[0]
		table := b.enableMirror()
		mustCreate(t, b.writer, "worker", 0)
		next := s.ChainRow().NextSeq
		for name, c := range map[string]struct {
			term segment.Term
			to   segment.Consumer
			want error
		}{
			"another term":       {s.term + 1, segment.Consumer{Name: "worker", Cursor: 1}, catalog.ErrConflict},
			"an unpublished row": {s.term, segment.Consumer{Name: "worker", Cursor: next}, catalog.ErrConflict},
			"no such consumer":   {s.term, segment.Consumer{Name: "other", Cursor: 1}, catalog.ErrNotFound},
		} {
			if err := table.AckConsumer(ctx, s.chain, c.term, c.to); !errors.Is(err, c.want) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
