package localtier

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/harness/logtest"
	"github.com/strandline/strandline/segment"
)

func loggingTo(j *logtest.Journal) func(*Options) {
	return func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(j, nil)) }
}

func (f *fleet) reportedQuarantined() (rows uint64) {
	f.Helper()
	view, err := assign.Read(f.Context(), f.cat, 1)
	noError(f.T, err)
	for _, m := range view.Members {
		rows += m.Quarantined
	}
	return rows
}

func TestAutoReportsRowsToSalvage(t *testing.T) {
	for ack, want := range map[Ack]uint64{AckLocal: 1, AckShared: 0} {
		withStandby(t, string(ack), ack, func(f *fleet, a, b *fleetWriter) {
			a.kill()
			f.after(fleetLease, "[1]", b)
			log := logtest.New()
			f.start("a", loggingTo(log))
			time.Sleep(3 * asideEvery)
			warnings := strings.Count(log.String(), "strandline salvage")
			if got := f.reportedQuarantined(); got != want || uint64(warnings) != want || want > 0 && !strings.Contains(log.String(), "rows=1") {
				f.Errorf("the heartbeat reports %d rows, want %d; log:\n%s", got, want, log)
			}
			list, err := ListQuarantine(f.Context(), a.dir)
			noError(f.T, err)
			for _, q := range list {
				_, err := SalvageWith(f.Context(), q, SalvageOptions{
					Catalog: f.cat, Classes: a.classes, Shards: 1,
					Flush: func(context.Context, segment.Shard) error { return nil },
					Send:  func(context.Context, string, []segment.Row, AppendOptions) (Result, error) { return Result{}, nil },
				})
				noError(f.T, err)
			}
			time.Sleep(2 * asideEvery)
			if got := f.reportedQuarantined(); got != 0 {
				f.Errorf("the heartbeat reports %d rows after salvage", got)
			}
		})
	}
}

func TestAutoFencedWriterNeedsNoRestart(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		log := logtest.New()
		a, b := f.start("a", loggingTo(log)), f.start("b")
		noError(f.T, a.put(AckShared))
		a.noCatalog.Store(true)
		f.after(14*time.Second, "[1]", b)
		a.noCatalog.Store(false)
		f.after(5*time.Second, "[0]", a)
		if text := log.String(); !strings.Contains(text, "fenced") || strings.Contains(text, "level=ERROR") || strings.Contains(text, "restart") {
			f.Errorf("log:\n%s", text)
		}
	})
}

func TestRemovedShardNamesTheNextStep(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		if _, err := f.start("a").served(f.Context(), 6); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "epoch") {
			f.Errorf("got %v", err)
		}
	})
}
