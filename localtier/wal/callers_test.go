package wal_test

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier/wal"
)

const syncTime = time.Millisecond

// timedDisk is a file system whose syncs take syncTime.
type timedDisk struct {
	wal.FS
	syncs *atomic.Int64
}

func (d timedDisk) Create(path string) (wal.File, error) {
	f, err := d.FS.Create(path)
	return timedFile{f, d.syncs}, err
}

func (d timedDisk) OpenWrite(path string) (wal.File, error) {
	f, err := d.FS.OpenWrite(path)
	return timedFile{f, d.syncs}, err
}

type timedFile struct {
	wal.File
	syncs *atomic.Int64
}

func (f timedFile) Sync() error {
	f.syncs.Add(1)
	time.Sleep(syncTime)
	return f.File.Sync()
}

// timedLogs are four logs that share their rounds.
type timedLogs struct {
	t       *testing.T
	logs    []*wal.Log
	syncs   atomic.Int64
	delayed atomic.Int64 // appends that took longer than the sync before theirs and their own
}

func openTimedLogs(t *testing.T) *timedLogs {
	t.Helper()
	all, rounds := &timedLogs{t: t}, wal.NewRounds(4)
	for range 4 {
		cfg := config(timedDisk{powercut.New(), &all.syncs})
		cfg.Rounds = rounds
		l, err := wal.Open(t.Context(), shardDir, cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		begin(t, l)
		t.Cleanup(func() { stop(l) })
		all.logs = append(all.logs, l)
	}
	all.syncs.Store(0)
	return all
}

func (all *timedLogs) append(turn int) {
	l, began := all.logs[turn%len(all.logs)], time.Now()
	ticket, err := l.AppendWith(all.t.Context(), batch("row"), wal.AppendOptions{Awaited: true})
	if err != nil {
		all.t.Error(err)
		return
	}
	defer l.Release()
	if _, err := ticket.Wait(all.t.Context()); err != nil {
		all.t.Error(err)
	}
	if time.Since(began) > 2*syncTime {
		all.delayed.Add(1)
	}
}

// closedLoop starts the callers one after the other. Each pauses between its appends.
func (all *timedLogs) closedLoop(callers, appends int, pause func(caller int) time.Duration) {
	var running sync.WaitGroup
	for caller := range callers {
		running.Go(func() {
			for turn := range appends {
				all.append(caller + turn)
				time.Sleep(pause(caller))
			}
		})
		time.Sleep(syncTime / 7)
	}
	running.Wait()
}

func TestCallersInAClosedLoopShareOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers, appends = 16, 100
		all := openTimedLogs(t)
		all.closedLoop(callers, appends, func(caller int) time.Duration { return time.Duration(1+caller) * syncTime / 25 })
		if got, most := all.syncs.Load(), int64(len(all.logs)*appends*11/10); got > most {
			t.Errorf("%d turns of %d callers took %d syncs, want at most %d", appends, callers, got, most)
		}
	})
}

func TestFewCallersNeverWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := openTimedLogs(t)
		all.closedLoop(3, 100, func(caller int) time.Duration { return time.Duration(1+caller) * syncTime })
		if delayed := all.delayed.Load(); delayed > 0 {
			t.Errorf("%d appends were delayed", delayed)
		}
	})
}

func TestAnOpenLoadIsRarelyDelayed(t *testing.T) {
	for _, perSync := range []float64{0.5, 2, 5} {
		synctest.Test(t, func(t *testing.T) {
			all, random := openTimedLogs(t), rand.New(rand.NewPCG(1, 2))
			appends := int(3000 * perSync)
			var running sync.WaitGroup
			for range appends {
				turn := random.Int()
				running.Go(func() { all.append(turn) })
				time.Sleep(time.Duration(random.ExpFloat64() * float64(syncTime) / perSync))
			}
			running.Wait()
			if delayed := all.delayed.Load(); delayed > int64(appends/100) {
				t.Errorf("at %v appends per sync, %d of %d were delayed", perSync, delayed, appends)
			}
		})
	}
}
