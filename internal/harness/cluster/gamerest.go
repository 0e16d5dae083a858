//go:build unix

package cluster

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"
)

const (
	// poolsEmptyAfter outlasts the 90 seconds for which a server keeps an unused connection.
	poolsEmptyAfter = 100 * time.Second

	restSamples  = 66
	restInterval = 5 * time.Second
)

// footprint is the part of a server's usage that rises after each fault, and falls again later.
type footprint struct {
	residentKiB, descriptors int64
	// goroutines omits those of pooled connections, which descriptors already counts.
	goroutines int64
}

func (h *host) footprint() (f footprint, stacks []byte, err error) {
	p := h.process()
	stacks, err = h.get(goroutineProfile)
	if err != nil {
		return f, nil, err
	}
	status, statusErr := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	files, filesErr := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.PID()))
	f.descriptors = int64(len(files))
	f.goroutines, err = countGoroutines(stacks)
	err = cmp.Or(err, statusErr, filesErr, numberAfter(status, "RssAnon:", &f.residentKiB))
	return f, stacks, err
}

// countGoroutines omits the reader and the writer of each HTTP client connection that waits for
// input. A connection whose response was never closed waits elsewhere, so it is counted.
func countGoroutines(stacks []byte) (total int64, err error) {
	if err := numberAfter(stacks, "total", &total); err != nil {
		return 0, err
	}
	_, groups, _ := bytes.Cut(stacks, []byte("\n"))
	for group := range bytes.SplitSeq(groups, []byte("\n\n")) {
		pooled := bytes.Contains(group, []byte("(*persistConn).readLoop")) && bytes.Contains(group, []byte("(*Reader).Peek"))
		if !pooled {
			continue
		}
		var connections int64
		if err := numberAfter(group, "", &connections); err != nil {
			return 0, err
		}
		total -= 2 * connections
	}
	return total, nil
}

// rest lets the load run without faults, and returns the footprints of each spared server by name.
func (u *usage) rest() map[string][]footprint {
	u.event("a rest begins")
	u.sleep(poolsEmptyAfter)
	samples := map[string][]footprint{}
	for range restSamples {
		for _, h := range u.hosts {
			if !h.spared {
				continue
			}
			f, _, err := h.footprint()
			if err != nil {
				u.complain("sampling %s during a rest: %v", h.name, err)
				continue
			}
			samples[h.name] = append(samples[h.name], f)
		}
		u.sleep(u.scaled(restInterval))
	}
	return samples
}

// typicalFootprint takes the fewest descriptors, because background jobs also fill the connection
// pools for minutes. A leaked descriptor is in every sample.
func typicalFootprint(samples []footprint) footprint {
	var resident, descriptors, goroutines []int64
	for _, f := range samples {
		resident = append(resident, f.residentKiB)
		descriptors = append(descriptors, f.descriptors)
		goroutines = append(goroutines, f.goroutines)
	}
	return footprint{residentKiB: medianSample(resident), descriptors: slices.Min(descriptors), goroutines: medianSample(goroutines)}
}

func (u *usage) compareRests(first, last map[string][]footprint) {
	for _, name := range slices.Sorted(maps.Keys(first)) {
		if min(len(first[name]), len(last[name])) < leastSamples {
			u.complain("%s has too few samples to show a leak", name)
			continue
		}
		earlier, later := typicalFootprint(first[name]), typicalFootprint(last[name])
		u.compare(resource{name, "KiB resident", 25, 16 << 10}, earlier.residentKiB, later.residentKiB)
		u.compare(resource{name, "goroutines", 25, 10}, earlier.goroutines, later.goroutines)
		u.compare(resource{name, "descriptors", 25, 8}, earlier.descriptors, later.descriptors)
	}
}
