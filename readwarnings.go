package strandline

import (
	"log/slog"
	"sync/atomic"
)

// readWarnings logs why a successful read may have omitted live rows. It does not repeat itself
// for a program that polls.
type readWarnings struct {
	log *slog.Logger // may be nil

	warnedOpen, warnedUnpublished atomic.Bool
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
