package localtier

import (
	"runtime"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

type fixedLog struct {
	open    bool
	segment segment.ID
}

func (l *fixedLog) State() wal.State { return wal.State{Open: l.open, Segment: l.segment} }

func TestFlushHelperWorksOnlyWhileNoSegmentIsOpen(t *testing.T) {
	log := &fixedLog{open: true}
	helper := flushHelper{log: log, cores: semaphore.NewWeighted(1)}
	finish := make(chan struct{})
	work := func() { <-finish }
	if helper.TryGo(work) {
		t.Fatal("the helper took a core while appends arrive")
	}
	log.open = false
	if !helper.TryGo(work) {
		t.Fatal("the helper did not start after the flush")
	}
	if helper.TryGo(work) {
		t.Error("the helper took more cores than its limit")
	}
	close(finish)
	if err := helper.cores.Acquire(t.Context(), 1); err != nil {
		t.Errorf("the helper kept its core: %v", err)
	}
}

func TestLargeSlotsTakeTurnsWhileTheirShardKeepsUp(t *testing.T) {
	const slot = 7
	for log, wantTurn := range map[fixedLog]bool{
		{open: true, segment: slot + 1}: true,
		{open: true, segment: slot + 2}: false,
		{open: false, segment: slot}:    false,
	} {
		helper := flushHelper{log: &log, cores: semaphore.NewWeighted(1)}
		done := helper.awaitTurn(t.Context(), slot)
		if free := helper.cores.TryAcquire(1); free == wantTurn {
			t.Errorf("%+v: the core is free: %t", log, free)
		}
		done()
	}
}

func TestALargeSlotGetsItsTurnOnOneCore(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	if budget := newUploadBudget(1); !budget.helpers.TryAcquire(1) || !budget.encoders.TryAcquire(1) {
		t.Error("its upload would wait forever")
	}
}
