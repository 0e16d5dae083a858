package auditor

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
)

// A failover can lose the commit of a compaction. Its output then looks like an old, abandoned
// upload, although readers may still have plans that name it (I4).

// failoverWatch notices a restart or failover of the database while the auditor runs.
type failoverWatch struct {
	mu      sync.Mutex
	known   bool
	session catalog.Session
	noticed time.Time // the latest change, by the process's clock
}

// orphanDelay returns how long abandoned uploads must still be kept. Except for the first time,
// it makes no request unless some are due.
func (a *Auditor) orphanDelay(ctx context.Context, due int) (time.Duration, error) {
	w := &a.failover
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.cfg.DryRun || w.known && due == 0 {
		return 0, nil
	}
	session, err := a.Catalog.Session(ctx)
	if err != nil {
		return 0, fmt.Errorf("check for a database failover: %w", err)
	}
	if w.known && session != w.session {
		w.noticed = a.Clock()
	}
	if w.known, w.session = true, session; w.noticed.IsZero() {
		return 0, nil
	}
	now, err := a.Catalog.Now(ctx)
	if err != nil {
		return 0, err
	}
	settings, err := a.Catalog.Settings(ctx)
	if err != nil {
		return 0, err
	}
	delay := settings.ReadGrace.Deleting(now, catalog.DefaultReadGrace) - a.Clock().Sub(w.noticed)
	if delay <= 0 {
		w.noticed = time.Time{}
	}
	return max(delay, 0), nil
}
