package localtier

import (
	"crypto/rand"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
	"github.com/strandline/strandline/segment"
)

// produceBlocked keeps five batches in flight for each partition. They arrive a little apart.
func (b *slowBucket) produceBlocked(partitions, rounds int, client string) {
	ctx := b.t.Context()
	_, err := topic.RecordPrefix(ctx, b.writer.opts.Catalog, "")
	noError(b.t, err)
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range 5 * partitions {
		wg.Go(func() {
			for range rounds {
				time.Sleep(time.Duration(i%5) * time.Millisecond)
				batch := topic.Batch{AckAll: true, Blocked: client, Records: make([]topic.Record, 1)}
				pending, err := b.writer.Topics().Enqueue(ctx, topic.DefaultPrefix.Stream("t", int32(i/5)), "", batch)
				if err == nil {
					_, err = pending.Wait(ctx)
				}
				if err != nil {
					b.t.Error(err)
				}
			}
		})
	}
}

func TestBlockedProducersUseOnlySpareBudget(t *testing.T) {
	t.Parallel()
	const rounds = 60
	for name, c := range map[string]struct {
		shards      uint32
		cfg         Config
		client      string
		least, most float64 // PUTs per second of virtual time
	}{
		"blocked":      {1, Config{}, "app", 17, 20},
		"not blocked":  {1, Config{}, "", 3, 4.1},
		"fixed window": {1, Config{SharedWindow: DefaultSharedWindow}, "app", 3, 4.1},
		"low budget":   {1, Config{PublishRate: 8}, "app", 7, 8},
		"many shards":  {6, Config{}, "app", 28, DefaultPublishRate},
	} {
		withSlowBucket(t, c.shards, c.cfg, func(t *testing.T, b *slowBucket) {
			start := time.Now()
			b.produceBlocked(int(c.shards), rounds, c.client)
			puts := b.puts.Load()
			if rate := float64(puts) / time.Since(start).Seconds(); rate < c.least || rate > c.most || puts > int64(c.shards)*(rounds+2) {
				t.Errorf("%s: %d PUTs, %.1f per second; want one per shard and round, and %v to %v per second", name, puts, rate, c.least, c.most)
			}
			shard := segment.ShardOf("topics/t/0", c.shards)
			if got := b.writer.Status()[shard].Blocked; (c.client != "") != (strings.Contains(got, "app") && strings.Contains(got, "batch.size")) {
				t.Errorf("%s: the status is %q", name, got)
			}
			if time.Sleep(2 * sealing.ReportFor); b.writer.Status()[shard].Blocked != "" {
				t.Errorf("%s: the report does not end", name)
			}
		})
	}
}

func TestOnlyACompactedDirectoryHasNoWindow(t *testing.T) {
	t.Parallel()
	driver, err := fsstore.Open(t.TempDir(), fsstore.Options{Create: true})
	noError(t, err)
	directory, err := objstore.New(driver, objstore.Config{})
	noError(t, err)
	bucket, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
	noError(t, err)
	for i, c := range []struct {
		stores      objstore.Set
		compacted   bool
		given, want time.Duration
	}{
		{objstore.Set{directory}, true, 0, sealing.DirectoryWindow},
		{objstore.Set{directory}, true, time.Second, time.Second},
		{objstore.Set{directory}, false, 0, DefaultSharedWindow},
		{objstore.Set{bucket}, true, 0, DefaultSharedWindow},
		{objstore.Set{directory, bucket}, true, 0, DefaultSharedWindow},
	} {
		if got := (Config{SharedWindow: c.given}).forBuckets(c.stores, c.compacted).withDefaults(); got.SharedWindow != c.want {
			t.Errorf("case %d has the window %v, want %v", i, got.SharedWindow, c.want)
		}
	}
}

func TestADirectorySlowsDownWhileSlotsAccumulate(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		o, old := b.writer.opts, time.Now().Add(-time.Hour)
		o.Config.pacing, o.Config.SharedWindow = sealing.PaceDirectory, sealing.DirectoryWindow
		s := newShard(o, b.writer.shards[0].bucket, 0, newLimits(o))
		for _, c := range []struct {
			row  catalog.ChainRow
			want time.Duration
		}{
			{catalog.ChainRow{AbsorbedEnd: 50_000, TransitSince: old}, DefaultSharedWindow},
			{catalog.ChainRow{AbsorbedEnd: 50_000, TransitSince: time.Now()}, sealing.DirectoryWindow},
			{catalog.ChainRow{AbsorbedEnd: 1e6, Rewritten: 1e6}, DefaultSharedWindow},
			{catalog.ChainRow{AbsorbedEnd: 50, TransitSince: old}, sealing.DirectoryWindow},
		} {
			s.progress.row = c.row
			if s.sealer.BoundFiles(); s.sealer.Window() != c.want {
				t.Errorf("the window is %v for %+v", s.sealer.Window(), c.row)
			}
		}
	})
}

func TestAPostponedCheckpointIsWritten(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{SharedWindow: sealing.DirectoryWindow}, func(t *testing.T, b *slowBucket) {
		s := b.writer.shards[0]
		for _, finish := range []func(){func() { time.Sleep(2 * pressureLook) }, func() { noError(t, b.writer.Close(t.Context())) }} {
			for range sealing.BusySeals + 3 {
				b.append("s", 1, AckShared)
			}
			before, _ := s.wal.LastCheckpoint()
			finish()
			if after, _ := s.wal.LastCheckpoint(); before.Segment != after.Segment-3 || after.Segment != s.lastAbsorbed() {
				t.Errorf("CHECKPOINT went from segment %d to %d, of %d", before.Segment, after.Segment, s.lastAbsorbed())
			}
		}
	})
}

func incompressible(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // it never fails
	return b
}

func TestAShortWindowTakesTwoFsyncsPerUpload(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{SharedWindow: sealing.DirectoryWindow}, func(t *testing.T, b *slowBucket) {
		const rounds = 100
		b.produceBlocked(4, rounds, "app")
		noError(t, b.writer.Flush(t.Context()))
		st := b.writer.Status()[0]
		if st.Log.Syncs > 2*(rounds+5) || st.Row.NextSeq != 1+4*5*rounds || st.Blocked != "" {
			t.Errorf("%d fsyncs, %d rows published, and the warning %q", st.Log.Syncs, st.Row.NextSeq-1, st.Blocked)
		}
		if log := b.writer.shards[0].wal.State(); !log.Open || st.UnpublishedSegments != 0 {
			t.Errorf("the next segment was not created ahead: %+v", log)
		}
	})
}
