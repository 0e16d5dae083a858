//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/internal/harness/child"
)

// samplePause is long enough that counting the refs adds little to PostgreSQL's CPU time.
const samplePause = 10 * time.Second

// serverPIDs lists Kafka's brokers, or Strandline's running processes.
func (t *trial) serverPIDs() (pids []int) {
	for _, b := range t.brokers {
		pids = append(pids, b.PID())
	}
	for _, s := range t.running() {
		pids = append(pids, s.PID())
	}
	return pids
}

func (t *trial) databasePIDs() (pids []int) {
	for _, pg := range t.databases {
		pids = append(pids, pg.PIDs()...)
	}
	return pids
}

func (t *trial) allPIDs() []int { return append(t.serverPIDs(), t.databasePIDs()...) }

// notePeak keeps the highest memory of any one server.
func (t *trial) notePeak() {
	for _, pid := range t.serverPIDs() {
		t.peak = max(t.peak, highWater(pid))
	}
}

// cpuSeconds adds up the CPU clocks of some processes. The ticks in /proc are too coarse for Kafka's fetches.
func cpuSeconds(pids []int) (seconds float64) {
	for _, pid := range pids {
		var spent unix.Timespec
		if clock := int32(^pid<<3 | 2); unix.ClockGettime(clock, &spent) == nil { // as clock_getcpuclockid
			seconds += float64(spent.Nano())/1e9 + endedChildrenSeconds(pid)
		}
	}
	return seconds
}

// endedChildrenSeconds is what PostgreSQL's closed connections and finished vacuums have used.
func endedChildrenSeconds(pid int) float64 {
	const userField, systemField, ticksPerSecond = 13, 14, 100 // counted from after the process's name
	return (procField(pid, "stat", ") ", userField) + procField(pid, "stat", ") ", systemField)) / ticksPerSecond
}

// memoryMiB counts a page that processes share only once, as PostgreSQL's buffers need.
func memoryMiB(pids []int) (sum float64) {
	for _, pid := range pids {
		sum += procField(pid, "smaps_rollup", "\nPss:", 0) / 1024
	}
	return sum
}

// procField returns the nth number after a marker in a process's file, or 0 if the process has ended.
func procField(pid int, file, marker string, nth int) float64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	_, rest, _ := strings.Cut(string(text), marker)
	fields := strings.Fields(rest)
	if len(fields) <= nth {
		return 0
	}
	value, _ := strconv.ParseFloat(fields[nth], 64) // the kernel writes a number
	return value
}

// spent is what all servers used during some work, whatever they used it for.
type spent struct {
	seconds, cpu, databaseCPU float64
	statements, gets          float64 // only with PostgreSQL
}

func (t *trial) spend(ctx context.Context, work func() error) (spent, error) {
	before, err := t.spentSoFar(ctx)
	if err != nil {
		return spent{}, err
	}
	start := time.Now()
	if err := work(); err != nil {
		return spent{}, err
	}
	seconds := time.Since(start).Seconds()
	after, err := t.spentSoFar(ctx)
	return spent{
		seconds: seconds, cpu: after.cpu - before.cpu, databaseCPU: after.databaseCPU - before.databaseCPU,
		statements: after.statements - before.statements, gets: after.gets - before.gets,
	}, err
}

func (t *trial) spentSoFar(ctx context.Context) (spent, error) {
	s := spent{cpu: cpuSeconds(t.allPIDs()), databaseCPU: cpuSeconds(t.databasePIDs())}
	if len(t.databases) == 0 {
		return s, nil
	}
	statements, err := t.databases[0].Calls(ctx, mirrorDatabase)
	s.statements, s.gets = float64(statements), float64(t.site.proxy.Traffic().Reads)
	return s, err
}

// watch runs a long load, and reports what the servers used and whether the auditor kept up.
func (t *trial) watch(ctx context.Context, name string, load func() error) error {
	var memory, databaseMemory, refs, slotAges []float64
	var watchers errgroup.Group
	loading, stop := context.WithCancel(ctx)
	watchers.Go(func() error {
		for more := true; more; {
			more = child.Pause(loading, samplePause)
			memory, databaseMemory = append(memory, memoryMiB(t.allPIDs())), append(databaseMemory, memoryMiB(t.databasePIDs()))
			if !t.setup.ours() {
				continue
			}
			n, err := t.databases[0].TableRows(ctx, mirrorDatabase, "ref")
			if err != nil {
				return err
			}
			refs = append(refs, float64(n))
		}
		return nil
	})
	if t.setup.ours() {
		watchers.Go(func() (err error) {
			slotAges, err = t.watchSlots(ctx, loading)
			return err
		})
	}
	used, err := t.spend(ctx, load)
	stop()
	if err := errors.Join(err, watchers.Wait()); err != nil {
		return err
	}
	t.report(figure{name: name + ", all servers, cores"}, used.cpu/used.seconds)
	t.report(figure{name: name + ", all servers, MiB"}, slices.Max(memory))
	if !t.setup.ours() {
		return nil
	}
	t.report(figure{name: name + ", PostgreSQL alone, cores"}, used.databaseCPU/used.seconds)
	t.report(figure{name: name + ", PostgreSQL alone, MiB"}, slices.Max(databaseMemory))
	t.report(figure{name: name + ", SQL per second"}, used.statements/used.seconds)
	t.report(figure{name: name + ", most refs", ceiling: t.workload.maxRefs}, slices.Max(refs))
	for i := range intervals {
		part := fmt.Sprintf("%s, part %d of %d, ", name, i+1, intervals)
		t.report(figure{name: part + "most refs"}, slices.Max(interval(refs, i)))
		t.report(figure{name: part + "oldest uncompacted slot, s"}, slices.Max(interval(slotAges, i)))
	}
	return nil
}
