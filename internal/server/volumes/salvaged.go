package volumes

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// An automatic writer counts its quarantined rows every 5 seconds, and reports them in its heartbeat.
const (
	recountTries = 80
	recountPause = 250 * time.Millisecond
)

// Salvaged returns once status no longer advises a salvage of the data directory dir, provided that
// nothing is left to salvage there. It never makes a volume safe to delete: only a writer does that.
func Salvaged(ctx context.Context, cat catalog.Catalog, epoch segment.Epoch, dir string) error {
	id, err := readID(dir)
	if id == "" {
		return err
	}
	dir = filepath.Join(dir, node.WriterDir)
	left, err := localtier.ListQuarantine(ctx, dir)
	if err != nil || slices.ContainsFunc(left, func(q localtier.Quarantine) bool { return !q.Salvaged }) {
		return err
	}
	records, err := List(ctx, cat)
	switch r := find(records, id); {
	case r.Verdict == "" && r.Run != "":
		return awaitRecount(ctx, cat, epoch, r.Run)
	case r.Reason == holdsQuarantined || strings.HasPrefix(r.Reason, holdsSkipped):
		if r.Verdict, r.Reason = inspect(ctx, cat, dir); r.Verdict == Safe {
			r.Verdict, r.Reason = Unknown, "Its quarantined rows were recovered or removed. To check it, start and stop a writer on it."
		}
		_, err = cat.UpdateState(ctx, r.put()) // it conflicts if a writer has started since
	}
	return err
}

func awaitRecount(ctx context.Context, cat catalog.Catalog, epoch segment.Epoch, run string) error {
	outdated := func(m assign.Member) bool { return m.Run == run && m.Quarantined > 0 && m.Age <= assign.DeadAfter }
	for range recountTries {
		view, err := assign.Read(ctx, cat, epoch)
		if err != nil || !slices.ContainsFunc(view.Members, outdated) {
			return err
		}
		if err := wakeup.Wait(ctx, recountPause); err != nil {
			return err
		}
	}
	return nil
}
