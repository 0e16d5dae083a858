package strandline

import (
	"log/slog"
	"sync/atomic"
)

// readWarnings logs that a read stopped at an open transaction, or that a filter omitted rows that it could not judge.
// It does not repeat itself for a program that polls.
type readWarnings struct {
	log *slog.Logger // may be nil

	warnedOpen, warnedNoSeverity, warnedUncertain atomic.Bool
}

func (w *readWarnings) openTransaction(op string) {
	if w.log != nil && !w.warnedOpen.Swap(true) {
		w.log.Warn("recent rows may be missing: the read stopped at an open Kafka transaction", "op", op)
	}
}

func (w *readWarnings) noSeverity(op string) {
	if w.log != nil && !w.warnedNoSeverity.Swap(true) {
		w.log.Warn("the severity filter omitted rows that have no severity or are not OTLP log records", "op", op)
	}
}

func (w *readWarnings) uncertain(op string) {
	if w.log != nil && !w.warnedUncertain.Swap(true) {
		w.log.Warn("the where filter omitted rows that may match", "op", op)
	}
}
