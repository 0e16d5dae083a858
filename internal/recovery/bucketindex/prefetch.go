package bucketindex

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
)

const (
	// defaultConcurrency is that of a rebuild.
	defaultConcurrency = 64
	// maxQueued takes 3 MiB. The keys are shared with the listing.
	maxQueued = 1 << 16
)

// prefetch has the objects whose footers can be read during a snapshot's serial listings.
type prefetch struct {
	filter backup.Filter
	queue  chan snapshot.Object
	listed chan struct{} // closed after the last listing
}

// takeSnapshot fills the footer cache meanwhile. That has no effect on the result: the cache is
// keyed by version, and the rebuild reads whatever it lacks.
func (b *builder) takeSnapshot(ctx context.Context, f backup.Filter) (*snapshot.Snapshot, error) {
	readers := cmp.Or(b.opts.Concurrency, defaultConcurrency) - 1 // the listing is one request
	if readers <= 0 {
		return b.source.Take(ctx)
	}
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	p := &prefetch{filter: f, queue: make(chan snapshot.Object, maxQueued), listed: make(chan struct{})}
	var running sync.WaitGroup
	running.Go(func() {
		_ = objcopy.Each(reading, readers, p.objects, b.cacheFooter) // the rebuild repeats a failed read, and reports it
	})
	b.prefetch = p
	taken, err := b.source.Take(ctx)
	b.prefetch = nil
	close(p.listed)
	if err != nil {
		cancel()
	}
	running.Wait()
	return taken, err
}

// queueFooter never delays the listing.
func (b *builder) queueFooter(o snapshot.Object) {
	p := b.prefetch
	if p == nil || !b.source.IsPrimary(o.Bucket) || !p.filter.Needs(o.Key) {
		return
	}
	select {
	case p.queue <- o:
	default:
	}
}

// objects ends with the listings, so that the rebuild reads the rest and shows its progress.
func (p *prefetch) objects(yield func(snapshot.Object) bool) {
	for {
		select {
		case <-p.listed:
			return
		case o := <-p.queue:
			if !yield(o) {
				return
			}
		}
	}
}

func (b *builder) cacheFooter(ctx context.Context, o snapshot.Object) error {
	wanted := objread.Object{Key: o.Key, Identity: objread.StoredAt(o.Parsed())}
	_, err := b.footers.Footer(ctx, b.source.Store(o), wanted, infoOf(&o))
	if errors.Is(err, objstore.ErrNotFound) { // an auditor deleted it
		return nil
	}
	return err
}
