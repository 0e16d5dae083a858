package bucketmove

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// metaOrigin is the metadata that names a copy's original by its ETag. ETags differ between stores,
	// so a resumed move would otherwise have to read both buckets in full.
	metaOrigin = "strandline-moved-etag"
	// ownerCheckEvery bounds how long a run keeps copying after another has taken over.
	ownerCheckEvery = time.Second
	deleteBatch     = 1000
	// cleanupTime bounds the deletion of unverified copies after a failure or an interrupt.
	cleanupTime = 10 * time.Second
)

// pairing is a hash of a key and its versions in both buckets.
type pairing [sha256.Size]byte

// passes makes the new bucket equal to the old one, except for the deployment ID object.
type passes struct {
	from, to     *bucket
	concurrency  int
	copier       *objcopy.Copier
	meter        *objcopy.Meter
	result       Result
	equal        map[pairing]bool // as of the last pass
	ownerChecked atomic.Pointer[time.Time]
}

func newPasses(from, to *bucket, o Options) *passes {
	p := &passes{from: from, to: to, concurrency: o.Concurrency, result: Result{Previous: from.Name()}}
	p.copier, p.meter = o.copier()
	return p
}

// run makes one pass and returns the number of differences that it found.
func (p *passes) run(ctx context.Context) (int, error) {
	source, copied, err := listBoth(ctx, p.from.Store, p.to.Store, p.concurrency)
	if err != nil {
		return 0, err
	}
	if err := p.checkOwner(ctx); err != nil {
		return 0, err
	}
	if err := p.checkListing(ctx, source); err != nil {
		return 0, err
	}
	delete(source, segment.StampKey())
	delete(copied, segment.StampKey())
	if err := p.addUnlisted(ctx, source, copied); err != nil {
		return 0, err
	}
	if err := p.dropEqual(ctx, source, copied); err != nil {
		return 0, err
	}
	if err := p.deleteCopies(ctx, copied.keys()); err != nil {
		return 0, err
	}
	differences := len(source) + len(copied)
	return differences, p.copyAll(ctx, source)
}

// checkOwner fails if another command has taken over. The new bucket may then be in use.
func (p *passes) checkOwner(ctx context.Context) error {
	began := time.Now()
	if err := cmp.Or(p.to.checkUnchanged(ctx), p.from.checkUnchanged(ctx)); err != nil {
		return err
	}
	p.ownerChecked.Store(&began)
	return nil
}

// checkListing refuses a listing of the old bucket that is incomplete or includes the new bucket.
func (p *passes) checkListing(ctx context.Context, source listing) error {
	if _, listed := source[segment.StampKey()]; !listed {
		return fmt.Errorf("%w: the listing of %s lacks %s; run strandline doctor", objstore.ErrUnavailable, p.from.Name(), segment.StampKey())
	}
	for key, v := range source {
		if v.etag == p.to.etag && strings.HasSuffix(key, "/"+segment.StampKey()) {
			nested := node.Usagef("--to: %s is inside the old bucket; choose a location outside it", p.to.Name())
			return errors.Join(nested, p.deleteCopies(ctx, []string{segment.StampKey()}))
		}
	}
	return nil
}

// addUnlisted looks up the originals that the listing lacks, so that no copy is deleted on its evidence alone.
func (p *passes) addUnlisted(ctx context.Context, source, copied listing) error {
	unlisted := slices.DeleteFunc(copied.keys(), func(key string) bool {
		_, listed := source[key]
		return listed
	})
	return p.headEach(ctx, p.from, unlisted, func(o objstore.Info) { source[o.Key] = version{o.Size, o.ETag} })
}

// dropEqual removes the objects that have a current copy from both listings.
func (p *passes) dropEqual(ctx context.Context, source, copied listing) error {
	pair := func(key string) pairing { return sha256.Sum256(fmt.Append(nil, key, source[key], copied[key])) }
	known := p.equal
	p.equal = make(map[pairing]bool, len(copied))
	drop := func(key string) {
		p.equal[pair(key)] = true
		delete(source, key)
		delete(copied, key)
	}
	var unknown []string
	for _, key := range copied.keys() {
		original, exists := source[key]
		if known[pair(key)] {
			drop(key)
		} else if exists && original.size == copied[key].size {
			unknown = append(unknown, key)
		}
	}
	return p.headEach(ctx, p.to, unknown, func(o objstore.Info) {
		if o.Meta[metaOrigin] == source[o.Key].etag {
			drop(o.Key)
		}
	})
}

// headEach visits the objects that exist, one at a time.
func (p *passes) headEach(ctx context.Context, b *bucket, keys []string, visit func(objstore.Info)) error {
	var mu sync.Mutex
	return objcopy.Each(ctx, p.concurrency, slices.Values(keys), func(ctx context.Context, key string) error {
		info, err := b.Head(ctx, key)
		if errors.Is(err, objstore.ErrNotFound) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", b.Name(), err)
		}
		mu.Lock()
		defer mu.Unlock()
		visit(info)
		return nil
	})
}

func (p *passes) deleteCopies(ctx context.Context, keys []string) error {
	for batch := range slices.Chunk(keys, deleteBatch) {
		if err := p.checkOwner(ctx); err != nil {
			return err
		}
		results, err := p.to.Delete(ctx, batch)
		for _, r := range results {
			err = cmp.Or(err, r.Err)
		}
		if err != nil {
			return fmt.Errorf("delete outdated copies from %s: %w", p.to.Name(), err)
		}
	}
	return nil
}

// copyAll leaves objects that change meanwhile to the next pass.
func (p *passes) copyAll(ctx context.Context, source listing) error {
	p.meter.Start(int64(len(source)), source.bytes())
	stillOwner := func(objcopy.Result) error {
		if time.Since(*p.ownerChecked.Load()) < ownerCheckEvery {
			return nil
		}
		return p.checkOwner(ctx)
	}
	jobs := func(yield func(objcopy.Job) bool) {
		for _, key := range source.keys() {
			v := source[key]
			job := objcopy.Job{From: p.from.Store, To: p.to.Store, Source: objstore.Info{Key: key, Size: v.size, ETag: v.etag}, Accept: stillOwner}
			job.Meta = func(meta map[string]string) { meta[metaOrigin] = v.etag }
			if !yield(job) {
				return
			}
		}
	}
	var unverified []string
	err := p.copier.All(ctx, jobs, func(job objcopy.Job, _ objcopy.Result, err error) error {
		switch {
		case errors.Is(err, objcopy.ErrGone), errors.Is(err, objcopy.ErrChanged):
			return nil
		case err != nil:
			unverified = append(unverified, job.Source.Key)
			return err
		}
		p.result.Objects++
		p.result.Bytes += job.Source.Size
		return nil
	})
	// The next run would trust their metadata.
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTime)
	defer cancel()
	return errors.Join(err, p.deleteCopies(cleanup, unverified))
}

// abortUploads frees the parts that an interrupted run left in the new bucket.
func (p *passes) abortUploads(ctx context.Context) error {
	if !p.to.Capabilities().ListUploads {
		return nil
	}
	uploads, err := p.to.ListUploads(ctx, "")
	if err != nil {
		return err
	}
	if err := p.checkOwner(ctx); err != nil {
		return err
	}
	return objcopy.Each(ctx, p.concurrency, slices.Values(uploads), func(ctx context.Context, u objstore.Upload) error {
		return p.to.Abort(ctx, u.Key, u.ID)
	})
}
