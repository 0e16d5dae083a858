package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// maxUnusableKeys bounds the damaged copies of one object that a round passes over.
const maxUnusableKeys = 4

// keeper is the runner as a snapshot.Keeper.
type keeper struct{ *Runner }

func (k keeper) Has(o snapshot.Object) bool { return k.copies.has(o) }

func (k keeper) Keep(ctx context.Context, o snapshot.Object, body []byte) error {
	for range maxUnusableKeys {
		named, stored := k.copies.locate(o)
		if stored {
			return nil
		}
		key := DataKey(named)
		usable, err := putOrCompare(ctx, k.opts.To, key, body)
		if err != nil {
			return fmt.Errorf("copy %s to %s: %w", o.Key, k.opts.To.Name(), err)
		}
		if usable {
			k.addCopy(named, o.Size)
			return nil
		}
		k.copies.set(key, unusableSize)
	}
	return fmt.Errorf("%w: every copy of %s in %s is corrupt; check that store", ErrDamaged, o.Key, k.opts.To.Name())
}

// putOrCompare reports whether the key holds these bytes afterwards.
func putOrCompare(ctx context.Context, store *objstore.Store, key string, body []byte) (bool, error) {
	_, err := store.PutOnce(ctx, key, body, nil)
	if errors.Is(err, objstore.ErrExists) {
		var stored []byte
		stored, _, err = store.ReadAll(ctx, key, snapshot.MaxRecordBytes)
		if err == nil {
			return bytes.Equal(stored, body), nil
		}
	}
	if errors.Is(err, objstore.ErrCorrupt) {
		return false, nil
	}
	return err == nil, err
}

func (r *Runner) addCopy(named snapshot.Object, transferredBytes int64) {
	r.copies.set(DataKey(named), named.Size)
	r.stats.countCopy(transferredBytes)
}

func hasFooter(o snapshot.Object) bool {
	kind := o.Parsed().Kind
	return kind == segment.KeySlot || kind == segment.KeyStream || kind == segment.KeyPack
}

// copyPass copies the objects of one snapshot.
type copyPass struct {
	*Runner
	mu       sync.Mutex // guards Runner.corrupt
	decoding sync.Mutex // a decoded record is many times its stored size
}

// copyMissing copies all that it can. An object that the source no longer has stays missing.
func (r *Runner) copyMissing(ctx context.Context, s *snapshot.Snapshot) error {
	maps.DeleteFunc(r.corrupt, func(_ snapshot.Object, c corruption) bool { return s.Began.Sub(c.found) >= recheckCorruptAfter })
	var records, rows, deferred []snapshot.Object
	var extended []extension
	var count, size int64
	for i, o := range s.Objects {
		if earlier, _ := r.newest.Find(o.Bucket, o.Key); earlier == o {
			s.Objects[i] = earlier // shares the memory of its strings
		}
		if _, corrupt := r.corrupt[o]; corrupt || r.copies.has(o) {
			continue
		}
		if i > 0 && s.Objects[i-1].Key == o.Key && s.Objects[i-1].ETag == o.ETag {
			deferred = append(deferred, o) // a replica is read only if the primary's object fails
			continue
		}
		count, size = count+1, size+o.Size
		if earlier, ok := r.earlierRevision(s, o); ok {
			extended = append(extended, extension{o, earlier})
		} else if hasFooter(o) {
			rows = append(rows, o)
		} else {
			records = append(records, o)
		}
	}
	r.meter.Start(count, size)
	p := &copyPass{Runner: r}
	// Journal records can be deleted without a grace, and slots are deleted before other objects.
	slices.Reverse(rows)
	if err := p.copyAll(ctx, append(records, rows...)); err != nil {
		return err
	}
	if err := p.extendAll(ctx, extended); err != nil {
		return err
	}
	for _, e := range extended {
		deferred = append(deferred, e.object)
	}
	return p.copyAll(ctx, slices.DeleteFunc(deferred, r.copies.has))
}

func (p *copyPass) copyAll(ctx context.Context, objects []snapshot.Object) error {
	return objcopy.Each(ctx, p.opts.Concurrency, slices.Values(objects), func(ctx context.Context, o snapshot.Object) error {
		err := p.copyVerified(ctx, o)
		if errors.Is(err, errCorruptSource) { // the bytes may have been damaged in transit
			err = p.copyVerified(ctx, o)
		}
		if errors.Is(err, errCorruptSource) {
			err = p.recordCorrupt(ctx, o, err)
		}
		if errors.Is(err, objcopy.ErrGone) || errors.Is(err, objcopy.ErrChanged) {
			return nil
		}
		return err
	})
}

func (p *copyPass) copyVerified(ctx context.Context, o snapshot.Object) error {
	if !hasFooter(o) {
		return p.copyAs(ctx, o, o, func(objstore.Info) io.WriteCloser { return &recordChecker{object: o, decoding: &p.decoding} })
	}
	var checker *chunkChecker
	err := p.copyAs(ctx, o, o, func(objstore.Info) io.WriteCloser {
		checker = &chunkChecker{readFooter: func(first []byte) (*segment.Footer, error) { return p.sourceFooter(ctx, o, first) }}
		return checker
	})
	if err == nil && checker != nil {
		p.parts.set(o, checker.tail)
	}
	return err
}

// copyAs stores o under the first key of name that holds no other bytes.
func (p *copyPass) copyAs(ctx context.Context, o, name snapshot.Object, inspect func(objstore.Info) io.WriteCloser) error {
	job := objcopy.Job{From: p.source.Store(o), To: p.opts.To, Source: objstore.Info{Key: o.Key, Size: o.Size, ETag: o.ETag}, Inspect: inspect}
	for attempt := 1; ; attempt++ {
		named, stored := p.copies.locate(name)
		if stored {
			return nil
		}
		job.Key = DataKey(named)
		wasRead := false
		job.Accept = func(objcopy.Result) error {
			wasRead = true
			return nil
		}
		_, err := p.copier.Copy(ctx, job)
		if err == nil {
			p.addCopy(named, o.Size)
			return nil
		}
		unreadable := errors.Is(err, objstore.ErrCorrupt)
		if unreadable && !wasRead {
			return corruptSource(cmp.Or(errors.Unwrap(err), err))
		}
		keyUnusable := unreadable || errors.Is(err, objcopy.ErrDiffers)
		if !keyUnusable || attempt == maxUnusableKeys {
			return err
		}
		p.copies.set(job.Key, unusableSize)
	}
}
