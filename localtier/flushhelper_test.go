package localtier

import (
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/localtier/wal"
)

type fixedLog struct{ open bool }

func (l *fixedLog) State() wal.State { return wal.State{Open: l.open} }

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
