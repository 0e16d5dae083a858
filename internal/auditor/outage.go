package auditor

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/retries"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// outagePoll is the pause between probes of the buckets, and the timeout of one probe.
	outagePoll = 10 * time.Second
	// recoveryRounds is how often backoffs are ended after an outage. An attempt that was in flight
	// may fail after the first round.
	recoveryRounds = 3
)

// retriedAfterOutage leaves out the duties that delete, whose due times also enforce the graces.
// Their backoff stays short, because the guard stops them within a minute of an outage's start.
var retriedAfterOutage = []catalog.Duty{
	catalog.DutySettle, catalog.DutyPackMerge, catalog.DutyTailFill, catalog.DutyGC,
	catalog.DutyDeadBytes, catalog.DutyPurge, catalog.DutyTeardown, catalog.DutyReclaim,
}

func isUnavailable(err error) bool {
	return errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrAmbiguous)
}

// isOutage reports whether a bucket or the catalog could not be reached.
func isOutage(err error) bool {
	return isUnavailable(err) || errors.Is(err, catalog.ErrUnavailable) || errors.Is(err, catalog.ErrAmbiguous)
}

// wasUnavailable is isUnavailable for a marker, which keeps only the text of its error.
func wasUnavailable(m catalog.Marker) bool {
	return strings.Contains(m.LastError, objstore.ErrUnavailable.Error()) || strings.Contains(m.LastError, objstore.ErrAmbiguous.Error())
}

func (a *Auditor) suspectOutage() {
	select {
	case a.outageSuspected <- struct{}{}:
	default:
	}
}

// watchOutages ends the backoffs that a bucket outage caused, once it is over. It makes no request
// until a task fails. A task that fails while the buckets respond keeps its backoff.
func (a *Auditor) watchOutages(ctx context.Context) {
	rounds := 0
	for {
		if rounds == 0 {
			select {
			case <-a.outageSuspected:
			case <-ctx.Done():
				return
			}
		}
		if !a.bucketsRespond(ctx) {
			rounds = recoveryRounds
		} else if rounds > 0 && a.endBackoffs(ctx) == nil { // the duties report a failing catalog
			rounds--
		}
		if a.Wait(ctx, outagePoll) != nil {
			return
		}
	}
}

func (a *Auditor) bucketsRespond(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, outagePoll)
	defer cancel()
	for _, set := range a.Classes {
		for _, store := range set {
			if _, err := store.Head(ctx, segment.StampKey()); isUnavailable(err) || ctx.Err() != nil {
				return false
			}
		}
	}
	return true
}

// endBackoffs makes the tasks that found a bucket unavailable due now.
func (a *Auditor) endBackoffs(ctx context.Context) error {
	a.mu.Lock()
	clear(a.chains)
	a.mu.Unlock()
	a.forget() // an early retry is not a lack of progress
	return retries.EndBackoffs(ctx, a.Catalog, retriedAfterOutage, wasUnavailable)
}
