package exportsource

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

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
	if !testing.Short() {
		workloads = append(workloads, workload{"logs/%d", 1, 2, 75_000}, workload{"logs/%d", 20_000, 1, 1}, workload{"topics/t/%d", 16, 2, 1000})
	}
	for _, w := range workloads {
		t.Run(fmt.Sprint(w.streams), func(t *testing.T) {
			onSite(t, 2, func(s *site) {
				s.fill(w)
				s.compareParts(w.streams * w.slots * w.rows)
				s.Audit()
				s.compareParts(w.streams * w.slots * w.rows)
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
		s.compareParts(8 * 100 * 48)
	})
}

func (s *site) compareParts(rows int) {
	s.T.Helper()
	const n = 8
	one, parts := s.costOf(&job{}), s.costOf(s.parts(Query{}, n)...)
	s.T.Logf("one process: %+v; %d parts: %+v", one, n, parts)
	if one.rows != rows || parts.rows != rows || parts.largest > 2*rows/n+1 {
		s.T.Errorf("want %d rows, and no part with more than twice its share", rows)
	}
	if parts.bytes*10 > one.bytes*13 {
		s.T.Error("the parts download more than 1.3 times as much")
	}
	if one.gets > 100 || parts.gets > 2*n*one.gets || one.queries > 300 {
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

func TestNamesThatGrowWithTimeAreSpread(t *testing.T) {
	var streams []*streamSize
	for _, service := range []string{"api", "web"} {
		for hour := range 1000 {
			streams = append(streams, &streamSize{name: fmt.Sprintf("%s/%05d", service, hour), rows: 1})
		}
	}
	split := planSplit(streams, 5)
	for part := 1; part <= 5; part++ {
		n := 0
		for hour := 1000; hour < 2000; hour++ {
			if split.hasStream(part, fmt.Sprintf("api/%05d", hour)) {
				n++
			}
		}
		if n < 150 || n > 250 {
			t.Errorf("part %d of 5 has %d of 1,000 new streams", part, n)
		}
	}
}
