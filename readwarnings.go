package strandline

import (
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
)

// maxEpochWarnings bounds the log lines and memory of a program that reads many streams.
const maxEpochWarnings = 100

// readWarnings logs why a successful read may have omitted live rows. It does not repeat itself
// for a program that polls.
type readWarnings struct {
	log *slog.Logger // may be nil

	epochOps                      sync.Map
	epochCount                    atomic.Int32
	warnedOpen, warnedUnpublished atomic.Bool
}

// earlierEpoch is logged even without a logger, because no later read returns those rows.
func (w *readWarnings) earlierEpoch(op, warning string) {
	if w.epochCount.Load() >= maxEpochWarnings {
		return
	}
	if _, repeated := w.epochOps.LoadOrStore(op, true); !repeated {
		w.epochCount.Add(1)
		cmp.Or(w.log, slog.Default()).Warn("rows may be missing", "op", op, "reason", warning)
	}
}

func (w *readWarnings) openTransaction(op string) {
	if w.log != nil && !w.warnedOpen.Swap(true) {
		w.log.Warn("recent rows may be missing: the read stopped at an open Kafka transaction", "op", op)
	}
}

func (w *readWarnings) unpublished(op string) {
	if w.log != nil && !w.warnedUnpublished.Swap(true) {
		w.log.Warn("recent rows may be missing: a writer may have rows that are not uploaded yet", "op", op)
	}
}
