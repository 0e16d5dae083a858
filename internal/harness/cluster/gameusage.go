//go:build unix

package cluster

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

const (
	// sampleInterval is long because the exact size of the heap comes with a profile of several megabytes.
	sampleInterval = time.Minute
	// warmUp covers the topics' retention, the compaction age and the read grace, during which the catalog must grow.
	warmUp = 40 * time.Minute
	// leastSamples after the warm-up are needed for a verdict.
	leastSamples = 10
	// shortestJudged is the shortest soak that is checked for leaks.
	shortestJudged = warmUp + 2*leastSamples*sampleInterval
	// samplesPerProfile spaces the saved profiles, whose difference locates a leak.
	samplesPerProfile = 10

	goroutineProfile = "/debug/pprof/goroutine?debug=1"
)

// resource is something that must not keep growing. It may grow by a percentage, or within its noise.
type resource struct {
	owner, unit    string
	percent, noise int64
}

// usage samples the catalog and the spared servers. The others restart too often to show a leak.
type usage struct {
	*gameDay
	began   time.Time
	samples map[resource][]int64 // after the warm-up
}

func (g *gameDay) sampleUsage() *usage {
	u := &usage{gameDay: g, began: time.Now(), samples: map[resource][]int64{}}
	g.clients.Go(func() {
		for n := 0; child.Pause(g.loading, g.scaled(sampleInterval)); n++ {
			for _, h := range g.hosts {
				if !h.spared {
					continue
				}
				if err := u.sampleHost(h, n%samplesPerProfile == 0); err != nil {
					g.event("SAMPLE %s: unavailable: %.200v", h.name, err)
				}
			}
			u.sampleCatalog(n%samplesPerProfile == 0)
		}
	})
	return u
}

func (u *usage) note(r resource, value int64) {
	if time.Since(u.began) > u.scaled(warmUp) {
		u.samples[r] = append(u.samples[r], value)
	}
}

// numberAfter reads the number that follows a label.
func numberAfter(text []byte, label string, into *int64) error {
	_, rest, _ := bytes.Cut(text, []byte(label))
	if _, err := fmt.Fscan(bytes.NewReader(rest), into); err != nil {
		return fmt.Errorf("reading the number after %q: %w", label, err)
	}
	return nil
}

func (u *usage) sampleHost(h *host, saveProfiles bool) error {
	f, stacks, err := h.footprint()
	if err != nil {
		return err
	}
	allocations, err := u.fetch(20*time.Second, http.MethodGet, h.url+"/debug/pprof/heap?debug=1&gc=1", nil)
	if err != nil {
		return err
	}
	var heapBytes int64
	if err := numberAfter(allocations, "# HeapAlloc =", &heapBytes); err != nil {
		return err
	}
	u.event("SAMPLE %s: %d KiB resident, %d KiB of heap, %d goroutines, %d descriptors", h.name, f.residentKiB, heapBytes>>10, f.goroutines, f.descriptors)
	// Most of the heap is ballast, so a percentage of it would hide a leak.
	u.note(resource{h.name, "KiB of heap", 0, 4 << 10}, heapBytes>>10)
	if saveProfiles {
		u.saveProfile(h, "goroutines.txt", stacks)
		u.saveProfile(h, "heap.txt", allocations)
	}
	return nil
}

func sumOf[K ~string](values map[K]int64) (sum int64) {
	for _, n := range values {
		sum += n
	}
	return sum
}

func listAtLeast[K ~string](least int64, values map[K]int64) string {
	large := maps.Clone(values)
	maps.DeleteFunc(large, func(_ K, n int64) bool { return n < least })
	return strings.TrimPrefix(fmt.Sprint(large), "map")
}

// trend returns the medians of the two halves of a series, which the spikes of single events do not affect.
func trend(samples []int64) (earlier, later int64) {
	return medianSample(samples[:len(samples)/2]), medianSample(samples[len(samples)/2:])
}

func medianSample(samples []int64) int64 {
	return slices.Sorted(slices.Values(samples))[len(samples)/2]
}

func (r resource) level(earlier, later int64) bool {
	return later-earlier <= max(earlier*r.percent/100, r.noise)
}

func (u *usage) compare(r resource, earlier, later int64) {
	if !r.level(earlier, later) {
		u.complain("leak: %s grew from %d to %d %s", r.owner, earlier, later, r.unit)
		return
	}
	u.event("LEVEL %s: from %d to %d %s", r.owner, earlier, later, r.unit)
}

// judge must be called after the sampling has stopped. Each of the owners must have enough samples.
func (u *usage) judge(owners ...string) {
	if needed := u.scaled(shortestJudged); time.Since(u.began) < needed {
		u.event("LEVEL: not judged, because that needs a run of %v", needed)
		return
	}
	judged := map[string]bool{}
	byName := func(a, b resource) int { return cmp.Compare(a.owner+a.unit, b.owner+b.unit) }
	for _, r := range slices.SortedFunc(maps.Keys(u.samples), byName) {
		if len(u.samples[r]) < leastSamples {
			continue
		}
		judged[r.owner] = true
		earlier, later := trend(u.samples[r])
		u.compare(r, earlier, later)
	}
	for _, owner := range owners {
		if !judged[owner] {
			u.complain("%s has too few samples to show a leak", owner)
		}
	}
}
