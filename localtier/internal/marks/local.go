package marks

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
)

// unmarkedFile exists while the catalog may lack the mark, so that a restart can store the
// mark, and a quarantine can report the failover.
const unmarkedFile = "unmarked"

// Shard is what Local needs from its shard.
type Shard interface {
	// ChainRow returns the chain's row as last seen.
	ChainRow() catalog.ChainRow
	// Ending reports whether the shard will never accept another append.
	Ending() bool
}

// Local is the state of the catalog record that says a shard has acknowledged local rows.
// A new owner that finds the record reports a possible loss. It is safe for concurrent use.
type Local struct {
	*shardenv.Env
	shard Shard
	store *Store

	attempted atomic.Bool // the record may exist, and appends do not wait for it
	failed    atomic.Bool // the last attempt to store it failed
	onDisk    bool        // unmarkedFile exists; under the store's lock
}

// NewLocal returns the state of a shard without a mark. ReportStranded finds one from an earlier run.
func NewLocal(env *shardenv.Env, shard Shard, store *Store) *Local {
	return &Local{Env: env, shard: shard, store: store}
}

// MayExist reports whether the shard has tried to store the mark, and has not deleted it since.
func (l *Local) MayExist() bool { return l.attempted.Load() }

// Mark stores the mark before the first local append, so that a successor can report rows that are
// left on this disk. Local appends must continue during a catalog outage, so a failure is left to Retry.
func (l *Local) Mark(ctx context.Context) error {
	if l.MayExist() {
		return nil
	}
	return l.store.WithLock(ctx, func() {
		if !l.MayExist() && !l.shard.Ending() {
			l.put(context.WithoutCancel(ctx))
			l.attempted.Store(true)
		}
	})
}

// Retry stores the mark if the last attempt failed. Call it whenever the catalog has responded.
func (l *Local) Retry(ctx context.Context) {
	if l.failed.Load() {
		_ = l.store.WithLock(ctx, func() { // the shard is stopping
			if l.failed.Load() {
				l.put(ctx)
			}
		})
	}
}

func (l *Local) put(ctx context.Context) {
	err := latency.Within(ctx, l.Delays().ForCatalog(Timeout), func(ctx context.Context) error { return l.store.Update(ctx, l.Holder().Mark()) })
	l.setFailed(err != nil)
	if err != nil {
		l.Logger.Warn("cannot record that the shard has local rows; until a retry succeeds, a failover is reported only when this disk returns", "chain", l.Chain.String(), "error", err)
	}
}

// setFailed records whether the catalog may lack the mark, also on disk. The mark's lock is held.
func (l *Local) setFailed(failed bool) {
	l.failed.Store(failed)
	if l.onDisk == failed || l.WAL() == nil {
		return
	}
	var err error
	if path := filepath.Join(l.Dir, unmarkedFile); failed {
		err = wal.ReplaceFile(l.FS, path, nil)
	} else if err = l.FS.Remove(path); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		l.Logger.Warn("cannot note on disk whether the catalog knows of the shard's local rows", "chain", l.Chain.String(), "error", err)
		return
	}
	l.onDisk = failed
}

// SetUnmarked durably makes IsUnmarked true.
func SetUnmarked(fsys wal.FS, dir string) error {
	return wal.ReplaceFile(fsys, filepath.Join(dir, unmarkedFile), nil)
}

// IsUnmarked reports whether a shard directory may have local rows that the catalog does not know of.
func IsUnmarked(fsys wal.FS, dir string) (bool, error) {
	_, err := wal.FileSize(fsys, filepath.Join(dir, unmarkedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Unmark deletes the mark, once every local row is published and no more can be acknowledged.
func (l *Local) Unmark(ctx context.Context) (err error) {
	lockErr := l.store.WithLock(ctx, func() {
		if !l.MayExist() {
			return
		}
		err = l.store.Update(ctx, l.Holder().Unmark())
		// After an unknown outcome the record may be gone, so store it again.
		l.attempted.Store(err != nil)
		l.setFailed(err != nil)
	})
	return errors.Join(lockErr, err)
}

// ReportStranded reports earlier owners that may have left local rows, and brings this directory's own
// mark up to date. It runs after every acquisition, so that it also completes one that crashed.
func (l *Local) ReportStranded(ctx context.Context) error {
	marked, err := stranded.Report(ctx, l.Catalog, l.Holder())
	l.attempted.Store(marked)
	if err != nil {
		return err
	}
	if l.WAL() == nil {
		return nil
	}
	unmarked, err := IsUnmarked(l.FS, l.Dir)
	if err != nil {
		return err
	}
	if unmarked { // the last run could not store its mark
		err := l.store.WithLock(ctx, func() {
			l.onDisk = true
			l.put(ctx)
			l.attempted.Store(true)
		})
		if err != nil {
			return err
		}
	}
	hadLocalRows := marked || unmarked
	if !hadLocalRows {
		return nil
	}
	hasBacklog := l.WAL().State().DurableNext > l.shard.ChainRow().NextSeq
	if hasBacklog {
		return nil
	}
	return l.Unmark(ctx) // the last run published everything before it crashed
}
