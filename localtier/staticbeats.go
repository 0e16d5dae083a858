package localtier

import (
	"context"
	"path/filepath"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

const (
	// staticBeatFile is a static writer's beatFile. Its keys have another length.
	staticBeatFile = "heartbeat-static"
	// staticBeatLife is how long a stopped writer's heartbeat is kept for its next run to compare.
	staticBeatLife = 7 * 24 * time.Hour
)

// staticBeatLoop sends heartbeats whose only purpose is to reveal lost commits. It does so while
// mirroring is on, because acknowledged rows then depend on the database.
func (w *Writer) staticBeatLoop(ctx context.Context) {
	o, heartbeats := &w.opts, w.limits.heartbeats
	if o.Auto {
		return
	}
	// Each run has its own key, because versions from before a rebuild cannot be compared with later ones.
	put := catalog.StateChange{Key: statetable.SessionBeats + uuid.NewString(), Value: []byte("{}")}
	previous, pruned := heartbeats.Last(), false
	wakeup.Poll{Every: witnessEvery}.Repeat(ctx, func() {
		if o.mirror.Known() != mirrortable.Enabled || o.witness.Stale() != nil {
			return
		}
		if w.limits.contact.write(func() error { return heartbeats.Send(ctx, put) }) != nil {
			return // the shards report a failing catalog or disk
		}
		saved := saveBeat(o.fs(), filepath.Join(o.Dir, staticBeatFile), heartbeats.Last()) == nil
		if saved && !pruned {
			pruned = pruneStaticBeats(ctx, o.Catalog, previous) == nil
		}
	})
}

// pruneStaticBeats deletes expired heartbeats, and that of the writer's previous run, which may be nil.
func pruneStaticBeats(ctx context.Context, state catalog.StateStore, previous *lostcommits.Beat) error {
	page, err := state.ListState(ctx, statetable.SessionBeats, "", 0)
	if err != nil {
		return err
	}
	var deletes []catalog.StateChange
	for _, r := range page.Records {
		replaced := previous != nil && r.Key == previous.Key
		if replaced || page.Now.Sub(r.Updated) > staticBeatLife {
			deletes = append(deletes, catalog.StateChange{Key: r.Key, Expect: r.Version, Delete: true})
		}
	}
	if len(deletes) == 0 {
		return nil
	}
	_, err = state.UpdateState(ctx, deletes...)
	return err
}
