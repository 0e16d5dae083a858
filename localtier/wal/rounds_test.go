package wal_test

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// heldLog is a log whose syncs wait for release.
type heldLog struct {
	*wal.Log
	disk *slowSync
}

func openHeldLogs(t *testing.T, n int) []heldLog {
	t.Helper()
	return openHeldLogsWith(t, wal.NewRounds(1), n)
}

func openHeldLogsWith(t *testing.T, rounds *wal.Rounds, n int) (logs []heldLog) {
	t.Helper()
	for range n {
		disk := &slowSync{FS: powercut.New(), entered: make(chan struct{}, 1000), gate: make(chan struct{})}
		cfg := config(disk)
		cfg.Rounds = rounds
		l, err := wal.Open(t.Context(), shardDir, cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		begin(t, l)
		disk.on.Store(true)
		t.Cleanup(func() {
			close(disk.gate)
			stop(l)
		})
		logs = append(logs, heldLog{l, disk})
	}
	return logs
}

// queue returns once the committers have done what they can.
func (l heldLog) queue(t *testing.T) wal.Ticket {
	t.Helper()
	ticket, err := l.AppendBatch(t.Context(), batch("row"))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	return ticket
}

func (l heldLog) release() {
	l.disk.gate <- struct{}{}
	synctest.Wait()
}

func (l heldLog) wantSyncs(t *testing.T, want int) {
	t.Helper()
	if got := len(l.disk.entered); got != want {
		t.Fatalf("%d syncs have begun, want %d", got, want)
	}
}

func TestLogsThatWaitShareTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := openHeldLogs(t, 4)
		logs[0].queue(t)
		var tickets []wal.Ticket
		for range 5 {
			for _, l := range logs[1:] {
				tickets = append(tickets, l.queue(t))
				l.wantSyncs(t, 0)
			}
		}
		logs[0].release()
		for _, l := range logs[1:] {
			l.wantSyncs(t, 1) // in parallel
			select {
			case <-tickets[0].Done():
				t.Fatal("a frame was acknowledged before its sync")
			default:
			}
		}
		for _, l := range logs[1:] {
			l.release()
		}
		for _, ticket := range tickets {
			if _, err := ticket.Wait(t.Context()); err != nil {
				t.Error(err)
			}
		}
		logs[1].wantSyncs(t, 1)
	})
}

func TestAFailureInARoundAffectsOneLog(t *testing.T) {
	for kind, want := range map[powercut.Kind]error{powercut.KindWrite: syscall.EIO, powercut.KindSync: wal.ErrPoisoned} {
		for failing := 1; failing <= 2; failing++ { // the leader, and another log
			synctest.Test(t, func(t *testing.T) {
				logs := openHeldLogs(t, 3)
				logs[failing].disk.FailNth(kind, 1, syscall.EIO)
				tickets := []wal.Ticket{logs[0].queue(t), logs[1].queue(t), logs[2].queue(t)}
				logs[1].disk.on.Store(false)
				logs[2].disk.on.Store(false)
				logs[0].release()
				for i, ticket := range tickets {
					_, err := ticket.Wait(t.Context())
					if i == failing && !errors.Is(err, want) || i != failing && err != nil {
						t.Errorf("after a failed %v of log %d, log %d returned %v", kind, failing, i, err)
					}
				}
			})
		}
	}
}

func TestASyncThatHangsStopsNoLaterLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := openHeldLogs(t, 2)
		logs[0].queue(t)
		logs[1].disk.on.Store(false)
		mustPut(t, logs[1].Log, "row")
		logs[0].wantSyncs(t, 1)
	})
}

func TestASlowDiskRunsRoundsInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const syncs = 200
		logs := openHeldLogs(t, 2)
		for range syncs {
			logs[0].queue(t)
			time.Sleep(5 * time.Millisecond)
			logs[0].release()
		}
		logs[0].queue(t)
		logs[1].queue(t)
		logs[1].wantSyncs(t, 1)
	})
}

// On Linux, this takes enough rounds to use the kernel's queue.
func TestRoundsOnRealFiles(t *testing.T) {
	const logs, rows = 6, 200
	rounds := wal.NewRounds(1)
	var running sync.WaitGroup
	for range logs {
		dir, cfg := t.TempDir(), config(nil)
		cfg.Rounds = rounds
		l, err := wal.Open(t.Context(), dir, cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		begin(t, l)
		running.Go(func() {
			for i := range rows {
				if _, err := put(l, fmt.Sprint(i)); err != nil {
					t.Error(err)
				}
			}
			stop(l)
			var r recorder
			l, err := wal.Open(t.Context(), dir, cfg, r.take)
			if err != nil {
				t.Error(err)
				return
			}
			stop(l)
			if len(r.rows) != rows {
				t.Errorf("got %d rows, want %d", len(r.rows), rows)
			}
		})
	}
	running.Wait()
}

type countingCopier struct {
	written []wal.Written
	synced  atomic.Int64
}

func (c *countingCopier) Written(w wal.Written) { c.written = append(c.written, w) }
func (c *countingCopier) Synced()               { c.synced.Add(1) }

// A failed write gives its seqs to other rows, so no copy may have it.
func TestOnlyASuccessfulWriteIsOfferedForCopying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, copier := powercut.New(), new(countingCopier)
		cfg := config(disk)
		cfg.Copier = copier
		l, err := wal.Open(t.Context(), shardDir, cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, l)
		begin(t, l)
		copied := func() (wal.Offset, error) {
			ticket, err := l.AppendWith(t.Context(), batch("a", "b"), wal.AppendOptions{Copy: true})
			if err != nil {
				t.Fatal(err)
			}
			defer synctest.Wait()
			return ticket.Wait(t.Context())
		}
		start := mustPut(t, l, "not copied")
		disk.FailNth(powercut.KindWrite, 1, syscall.ENOSPC)
		if _, err := copied(); !errors.Is(err, wal.ErrFull) {
			t.Fatalf("the write returned %v, want ErrFull", err)
		}
		if err := l.Resume(); err != nil {
			t.Fatal(err)
		}
		end, err := copied()
		if err != nil {
			t.Fatal(err)
		}
		want := wal.Written{End: end, First: 2, Next: 4}
		if len(copier.written) != 1 || copier.written[0] != want || copier.synced.Load() != 1 {
			t.Fatalf("got %+v and %d syncs, want only %+v", copier.written, copier.synced.Load(), want)
		}
		mustSeal(t, l)
		raw := make([]byte, end.Byte-start.Byte)
		if err := l.ReadWritten(end.Segment, raw, start.Byte); err != nil {
			t.Fatal(err)
		}
		if _, _, err := segment.ParseFrame(raw, end.UUID, start.Byte); err != nil {
			t.Error(err)
		}
	})
}

func TestManyBusyLogsRunOneRoundAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lanes, crowd = 4, 30
		logs := openHeldLogsWith(t, wal.NewRounds(lanes), lanes+crowd)
		for _, l := range logs {
			l.queue(t)
		}
		for _, l := range logs[:lanes-1] {
			l.release()
			logs[lanes].wantSyncs(t, 0)
		}
		logs[lanes-1].release()
		for _, l := range logs[lanes:] {
			l.wantSyncs(t, 1)
			l.release()
		}
	})
}

func TestManyCallersShareOneRoundAtATime(t *testing.T) {
	for callers, wantSyncs := range map[int]int{16: 1, 64: 0} {
		synctest.Test(t, func(t *testing.T) {
			logs := openHeldLogsWith(t, wal.NewRounds(4), 2)
			logs[0].queue(t)
			for range callers {
				if _, err := logs[0].AppendWith(t.Context(), batch("row"), wal.AppendOptions{Awaited: true}); err != nil {
					t.Fatal(err)
				}
			}
			logs[1].queue(t)
			logs[1].wantSyncs(t, wantSyncs)
			logs[0].release()
			logs[1].wantSyncs(t, 1)
			logs[0].release()
			logs[1].release()
		})
	}
}
