//go:build unix

package cluster

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"os"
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
	p := h.process()
	stacks, err := h.get(goroutineProfile)
	if err != nil {
		return err
	}
	allocations, heapErr := u.fetch(20*time.Second, http.MethodGet, h.url+"/debug/pprof/heap?debug=1&gc=1", nil)
	status, statusErr := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	files, filesErr := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.PID()))
	var goroutines, heapBytes, residentKiB int64
	err = cmp.Or(heapErr, statusErr, filesErr, numberAfter(stacks, "total", &goroutines),
		numberAfter(allocations, "# HeapAlloc =", &heapBytes), numberAfter(status, "RssAnon:", &residentKiB))
	if err != nil {
		return err
	}
	u.event("SAMPLE %s: %d KiB resident, %d KiB of heap, %d goroutines, %d descriptors", h.name, residentKiB, heapBytes>>10, goroutines, len(files))
	u.note(resource{h.name, "KiB resident", 25, 16 << 10}, residentKiB)
	u.note(resource{h.name, "KiB of heap", 10, 4 << 10}, heapBytes>>10)
	u.note(resource{h.name, "goroutines", 25, 10}, goroutines)
	u.note(resource{h.name, "descriptors", 25, 8}, int64(len(files)))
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

// trend compares the medians of the two halves of a series, which the spikes of single events do not affect.
func (r resource) trend(samples []int64) (earlier, later int64, level bool) {
	median := func(part []int64) int64 { return slices.Sorted(slices.Values(part))[len(part)/2] }
	earlier, later = median(samples[:len(samples)/2]), median(samples[len(samples)/2:])
	return earlier, later, later-earlier <= max(earlier*r.percent/100, r.noise)
}

// judge must be called after the sampling has stopped. Each of the owners must have enough samples.
func (u *usage) judge(owners ...string) {
	if needed := u.scaled(warmUp + 2*leastSamples*sampleInterval); time.Since(u.began) < needed {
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
		if earlier, later, level := r.trend(u.samples[r]); level {
			u.event("LEVEL %s: from %d to %d %s", r.owner, earlier, later, r.unit)
		} else {
			u.complain("leak: %s grew from %d to %d %s", r.owner, earlier, later, r.unit)
		}
	}
	for _, owner := range owners {
		if !judged[owner] {
			u.complain("%s has too few samples to show a leak", owner)
		}
	}
}
