package backup

import (
	"context"
	"errors"
	"io"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// copyReader reads a backup's copies, with the checks that they passed when they were stored.
type copyReader struct {
	from     *objstore.Store
	keyOf    func(snapshot.Object) string
	copier   *objcopy.Copier
	decoding sync.Mutex // see copyPass
}

func (d *Destination) newCopyReader(w Work) *copyReader {
	return &copyReader{from: d.Store, keyOf: DataKey, copier: objcopy.New(objcopy.Options{Concurrency: w.Concurrency, Meter: w.Meter})}
}

func (r *copyReader) checker(ctx context.Context, o snapshot.Object) io.WriteCloser {
	if !hasFooter(o) {
		return &recordChecker{object: o, decoding: &r.decoding}
	}
	return &chunkChecker{readFooter: func(first []byte) (*segment.Footer, error) { return footerAt(ctx, r.from, r.keyOf(o), o, first) }}
}

// wasCorrupt reports whether a copy was stored despite its damage, for the rows that are still readable.
// Its manifest lists it as damaged.
func wasCorrupt(o snapshot.Object) bool { return strings.Contains(o.ETag, corruptSuffix) }

func (r *copyReader) verify(ctx context.Context, o snapshot.Object) error {
	stored := objstore.Info{Key: r.keyOf(o), Size: o.Size}
	if wasCorrupt(o) {
		return r.copier.Download(ctx, r.from, stored, io.Discard)
	}
	checker := r.checker(ctx, o)
	if err := r.copier.Download(ctx, r.from, stored, checker); err != nil {
		return err
	}
	return checker.Close()
}

// VerifyOriginals reads every byte of some objects in a deployment's bucket. It skips those that were deleted or replaced.
func VerifyOriginals(ctx context.Context, from *objstore.Store, objects []snapshot.Object, w Work) (_ []rebuild.Damaged, skipped int64, _ error) {
	reader := (&Destination{Store: from}).newCopyReader(w)
	reader.keyOf = func(o snapshot.Object) string { return o.Key }
	var gone atomic.Int64
	w.Meter.Start(int64(len(objects)), (&snapshot.Snapshot{Objects: objects}).Bytes())
	damaged, err := findDamaged(ctx, objects, w, func(ctx context.Context, o snapshot.Object) error {
		defer w.Meter.Advance(1, o.Size)
		err := reader.verify(ctx, o)
		if errors.Is(err, objcopy.ErrGone) || errors.Is(err, objcopy.ErrChanged) {
			gone.Add(1)
			return nil
		}
		return err
	})
	for i := range damaged {
		damaged[i].Key, _ = originalKey(damaged[i].Key)
	}
	return damaged, gone.Load(), err
}

// copyTo stores an object under its original key.
func (r *copyReader) copyTo(ctx context.Context, o snapshot.Object, to *objstore.Store) error {
	job := objcopy.Job{From: r.from, To: to, Source: objstore.Info{Key: r.keyOf(o), Size: o.Size}, Key: o.Key}
	if !wasCorrupt(o) {
		job.Inspect = func(objstore.Info) io.WriteCloser { return r.checker(ctx, o) }
	}
	if o.Parsed().Kind == segment.KeySlot && !wasCorrupt(o) {
		var footerErr error
		job.Meta = func(meta map[string]string) { footerErr = r.completeSlotMeta(ctx, o, meta) }
		job.Accept = func(objcopy.Result) error { return footerErr }
	}
	_, err := r.copier.Copy(ctx, job)
	return err
}

// completeSlotMeta adds the metadata that a sync tool has dropped. Without it, a slot reads as corrupt.
func (r *copyReader) completeSlotMeta(ctx context.Context, o snapshot.Object, meta map[string]string) error {
	if meta[segment.MetaSegmentUUID] != "" {
		return nil
	}
	footer, err := footerAt(ctx, r.from, r.keyOf(o), o, nil)
	if err != nil {
		return err
	}
	maps.Copy(meta, footer.Slot.Meta().Map())
	return nil
}
