package exportsource

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

type workload struct {
	format               string
	streams, slots, rows int // rows per stream and slot
}

// fill writes rows of 256 bytes that compress to a quarter.
func (s *site) fill(w workload) {
	random := rand.NewChaCha8([32]byte{s.fills})
	s.fills++
	for range w.slots {
		var appends sync.WaitGroup
		for i := range w.streams {
			rows := make([]segment.Row, w.rows)
			for k := range rows {
				rows[k].Payload = make([]byte, 256)
				_, _ = random.Read(rows[k].Payload[:64])
			}
			appends.Go(func() {
				for batch := range slices.Chunk(rows, 500) {
					s.add(fmt.Sprintf(w.format, i), batch...)
				}
			})
			if i%500 == 499 {
				appends.Wait()
			}
		}
		appends.Wait()
		s.flush()
	}
}

type cost struct {
	rows, largest        int
	gets, bytes, queries int64
}

func (s *site) costOf(jobs ...*job) (c cost) {
	s.gets.Store(0)
	s.bytes.Store(0)
	s.Queries.Store(0)
	for _, j := range jobs {
		rows := s.run(j)
		c.rows, c.largest = c.rows+rows, max(c.largest, rows)
	}
	c.gets, c.bytes, c.queries = s.gets.Load(), s.bytes.Load(), s.Queries.Load()
	return c
}

func TestPartsShareTheDownload(t *testing.T) {
	workloads := []workload{{"logs/%d", 100, 3, 10}}
	if effort.Exhaustive() {
		workloads = append(workloads, workload{"logs/%d", 1, 2, 75_000}, workload{"logs/%d", 20_000, 1, 1})
	}
	for _, w := range workloads {
		t.Run(fmt.Sprint(w.streams), func(t *testing.T) {
			onSite(t, 4, func(s *site) {
				s.fill(w)
				s.compareParts(Query{}, w)
				s.Audit()
				s.compareParts(Query{}, w)
			})
		})
	}
}

func TestPartsShareTheDownloadOfFooters(t *testing.T) {
	if testing.Short() {
		t.Skip("uploads many slots")
	}
	onSite(t, 1, func(s *site) {
		for range 8 {
			s.fill(workload{"logs/%d", 100, 1, 48})
		}
		s.Audit() // interleaved streams get several chunks each
		s.compareParts(Query{}, workload{"logs/%d", 100, 8, 48})
	})
}

func (s *site) compareParts(q Query, w workload) {
	s.T.Helper()
	const n = 8
	rows := w.streams * w.slots * w.rows
	one, parts := s.costOf(&job{Query: q}), s.costOf(s.parts(q, n)...)
	s.T.Logf("one process: %+v; %d parts: %+v", one, n, parts)
	if one.rows != rows || parts.rows != rows || parts.largest > max(2*rows/n+1, rows/w.streams) {
		s.T.Errorf("want %d rows, and no part with more than twice its share or one stream", rows)
	}
	if parts.bytes*10 > one.bytes*13 {
		s.T.Error("the parts download more than 1.3 times as much")
	}
	getsPerPart := max(2*one.gets, 8) // a part's streams are not adjacent, even in an object that one GET could read
	if one.gets > 100 || parts.gets > n*getsPerPart || one.queries > 300 {
		s.T.Error("too many requests")
	}
}

func TestLaterRunDownloadsOnlyNewRows(t *testing.T) {
	onSite(t, 2, func(s *site) {
		j := &job{}
		s.fill(workload{"logs/%d", 20, 4, 10})
		first := s.costOf(j)
		s.fill(workload{"logs/%d", 20, 1, 10})
		second, third := s.costOf(j), s.costOf(j)
		if second.rows != 200 || second.bytes > first.bytes/3 || third.gets != 0 {
			s.T.Errorf("three runs cost %+v, %+v and %+v", first, second, third)
		}
	})
}

func TestPartsWithSeparateDestinationsCoverEachRowOnce(t *testing.T) {
	onSite(t, 2, func(s *site) {
		written, exported := 0, map[string]int{}
		count := func(r *Row) error {
			exported[fmt.Sprint(r.Stream, " ", r.Pos)]++
			return nil
		}
		reshard := func() {
			s.writer.Stop()
			s.Reshard(3)
			s.start()
		}
		compact := func() { s.Audit() }
		events := []func(){s.flush, s.flush, compact, reshard, compact}
		var jobs []*job
		for i, event := range events {
			streams := 8 * (i + 1)
			s.fill(workload{"logs/%d", streams, 1, 1})
			written += streams
			event()
			j := s.parts(Query{Prefix: "logs/"}, len(events))[i] // each call starts another destination
			j.onRow = count
			s.run(j)
			jobs = append(jobs, j)
		}
		for _, j := range jobs {
			s.run(j)
			s.wantLosses(j, "")
		}
		if len(exported) != written {
			s.T.Errorf("exported %d different rows, want %d", len(exported), written)
		}
		for row, times := range exported {
			if times != 1 {
				s.T.Errorf("row %s was exported %d times", row, times)
			}
		}
	})
}

func TestPartsAreEvenAndKeepAdjacentNamesTogether(t *testing.T) {
	const streams, shards, parts = 4000, 4, 8
	random := rand.New(rand.NewPCG(1, 0))
	for kind, name := range map[string]func(int) string{
		"numbered": func(i int) string { return fmt.Sprintf("k8s/pod-%d/out", i) },
		"padded":   func(i int) string { return fmt.Sprintf("s%08d", i) },
		"UUID":     func(i int) string { return fmt.Sprintf("run/%08x-%04x-4000", random.Uint32(), i) },
	} {
		var names []string
		for i := range streams {
			names = append(names, name(i))
		}
		slices.Sort(names)
		sizes, previous, ranges := make([]int, parts), make([]int, shards), 0
		for _, stream := range names {
			part, shard := Query{Parts: parts}.partOf(stream, shards), segment.ShardOf(stream, shards)
			sizes[part-1]++
			if part != previous[shard] {
				ranges++
			}
			previous[shard] = part
		}
		if slices.Max(sizes) > streams/parts*13/10 || ranges > 70*shards {
			t.Errorf("%s names: the parts have %v streams in %d ranges", kind, sizes, ranges)
		}
	}
}

func TestPartsShareTheDownloadOfATopic(t *testing.T) {
	onSite(t, 2, func(s *site) {
		w := workload{"topics/t/%d", 16, 2, 100}
		s.recordTopicPrefix()
		s.fill(w)
		s.compareParts(Query{Topic: "t"}, w)
		s.Audit()
		s.compareParts(Query{Topic: "t"}, w)
	})
}

// A change of these results would repeat and omit rows in existing exports.
func TestAssignmentToPartsNeverChanges(t *testing.T) {
	var got []int
	for _, name := range []string{"", "web", "7", "web-1200", "web-1600", "s00042", "0a1b2c3d-0000-4000", "deadbeef"} {
		got = append(got, Query{Prefix: "logs/", Parts: 100}.partOf("logs/"+name, 4))
	}
	for _, partition := range []string{"0", "7", "10", "1234"} {
		got = append(got, Query{Prefix: "topics/t/", Topic: "t", Parts: 8}.partOf("topics/t/"+partition, 4))
	}
	if want := []int{41, 83, 6, 80, 80, 20, 43, 69, 1, 8, 3, 5}; !slices.Equal(got, want) {
		t.Errorf("the parts are %v, want %v", got, want)
	}
}
