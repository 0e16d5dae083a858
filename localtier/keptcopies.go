package localtier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// The segment of a kept slot may be its only valid copy. But the log unlinks segments in order, so
// holding it would keep the deleted rows of all later ones. Eviction therefore first saves it outside
// the log, as an object that an operator can upload. The writer never reads that file.

// keptCopies saves those objects for one shard.
type keptCopies struct {
	*shardenv.Env
	writerVersion string
	lowOnDisk     func() bool
}

// save saves the kept slots among the segments up to last. It fails only if the catalog
// does, because a full or failing disk must not delay a purge.
func (k *keptCopies) save(ctx context.Context, last segment.ID) error {
	if last == 0 {
		return nil
	}
	kept, err := lostrows.ListKept(ctx, k.Catalog, segment.SlotPrefix(k.Chain))
	if err != nil {
		return err
	}
	sealed := k.WAL().Sealed()
	for _, slot := range kept {
		row, found, err := lostrows.RowOf(ctx, k.Catalog, slot)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(sealed, func(seg wal.SealedSegment) bool {
			return seg.ID <= last && seg.UUID == row.UUID && seg.Next == row.Next
		})
		if !found || row.Void || i < 0 {
			continue
		}
		path := filepath.Join(filepath.Dir(k.Dir), lostrows.CopyPath(slot))
		if err := k.write(sealed[i].ID, &row, path); err != nil {
			k.Logger.Error("cannot save the local copy of a kept slot; it is deleted with its neighbours", "key", slot.String(), "error", err)
			continue
		}
		k.Logger.Warn("saved the local copy of a kept slot; if strandline explain reports damage, upload the file under this key", "key", slot.String(), "file", path)
	}
	return nil
}

func (k *keptCopies) write(id segment.ID, row *catalog.SlotRow, path string) (err error) {
	if k.lowOnDisk() {
		return ErrDiskFull
	}
	file, err := k.WAL().OpenSegment(id)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	bundle, err := segment.PlanBundle(file, file.Size())
	if err != nil {
		return err
	}
	var object bytes.Buffer
	options := segment.BundleOptions{Object: uuid.New(), Created: k.Now().UnixNano(), Writer: k.writerVersion, Sealed: row.Sealed.UnixNano(), ID: row.ID}
	if _, err := bundle.WriteTo(&object, options); err != nil {
		return err
	}
	if err := k.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	return wal.ReplaceFile(k.FS, path, object.Bytes())
}

// pruneKeptCopies deletes the obsolete copies, whoever owns their shards now. Without any, it makes no query.
func pruneKeptCopies(ctx context.Context, o *Options) error {
	dir := filepath.Join(o.Dir, lostrows.CopyDir)
	names, err := o.fs().ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, name := range names {
		slot, err := segment.ParseKey(segment.SegPrefix + strings.TrimSuffix(name, ".tmp")) // a crash can leave that suffix
		if err != nil {
			continue
		}
		obsolete, err := isObsoleteCopy(ctx, o, slot)
		if obsolete {
			err = deleteKeptCopy(ctx, o, filepath.Join(dir, name))
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("the copy of kept slot %s: %w", slot, err))
		}
	}
	return errors.Join(errs...)
}

// deleteKeptCopy first rules out a stale catalog, which could lack the slot's marker.
func deleteKeptCopy(ctx context.Context, o *Options, path string) error {
	if err := o.witness.Check(ctx); err != nil {
		return err
	}
	if err := o.fs().Remove(path); err != nil {
		return err
	}
	o.Logger.Info("deleted the local copy of a kept slot, because the slot is released or the copy has deleted rows", "file", path)
	return nil
}

// isObsoleteCopy reports whether the slot is released, or the copy may have deleted rows that the bucket
// lacks. A purge waits for a kept slot only while that is stored, and the copy must not outlive the purge.
func isObsoleteCopy(ctx context.Context, o *Options, slot segment.Key) (bool, error) {
	marker, err := o.Catalog.Marker(ctx, catalog.DutyTrimCheck, slot.String())
	if errors.Is(err, catalog.ErrNotFound) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if live, err := servesAllRows(ctx, o.Catalog, slot); err != nil || live {
		return false, err
	}
	set, err := o.Classes.Set(string(marker.Class))
	if err != nil {
		return false, err
	}
	for range objread.EveryFooter(ctx, set, objread.Object{Key: slot.String()}) {
		return false, nil // some bucket has it, or cannot be checked
	}
	return true, nil
}

// servesAllRows reports whether a slot has a live ref for each of its rows.
func servesAllRows(ctx context.Context, cat catalog.Catalog, slot segment.Key) (bool, error) {
	row, found, err := lostrows.RowOf(ctx, cat, slot)
	if !found {
		return false, err
	}
	refs, err := cat.Liveness(ctx, slot.String())
	if err != nil {
		return false, err
	}
	var live uint64
	for i := range refs {
		if !refs[i].FirstPos().Less(refs[i].LiveFrom) {
			live += refs[i].Rows
		}
	}
	return live == uint64(row.Next-row.First), nil
}
