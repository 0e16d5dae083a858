package objcopy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/objstore"
)

const (
	// DefaultConcurrency hides S3's latency when objects are small.
	DefaultConcurrency = 256
	// HeapLimit is the soft memory limit that keeps a process with one Copier within 256 MiB.
	HeapLimit = 192 << 20

	memoryBudget = 120 << 20
	// requestMemory is charged for each object's connections and goroutines.
	requestMemory = 128 << 10
)

var (
	// ErrGone means that the source has no such object.
	ErrGone = errors.New("the object does not exist in the source")
	// ErrChanged means that the source has another version of the object.
	ErrChanged = errors.New("the object was replaced in the source")
	// ErrDiffers means that the destination holds other bytes under the key.
	ErrDiffers = errors.New("the destination's object differs from the original")
)

// Job names one object to copy.
type Job struct {
	From, To *objstore.Store
	// Source needs Key and Size. If ETag is set, any other version is ErrChanged.
	Source objstore.Info
	// Key is the key in To. The default is Source.Key.
	Key string
	// Meta, if set, edits the copy's metadata, which starts as the source's.
	Meta func(meta map[string]string)
	// Inspect, if set, returns a writer that receives every byte in order. An error from Write or
	// Close prevents the copy. Close is called only after the last byte.
	Inspect func(source objstore.Info) io.WriteCloser
	// Accept, if set, is called before the copy becomes visible. Its error prevents the copy.
	Accept func(Result) error
}

// Result describes a copied object.
type Result struct {
	// Source is the version that was read, with its metadata.
	Source objstore.Info
	// CRC32C is the checksum of the whole object.
	CRC32C uint32
	// Existed reports that the destination already held the same bytes.
	Existed bool
}

// Options configure a Copier. The zero value is usable.
type Options struct {
	// Concurrency limits the objects in flight. With 1, All works in order on the caller's goroutine.
	Concurrency int
	// ReadBack reads each new copy and compares its checksum. Without it, only the store checks
	// the checksum that is sent with each request.
	ReadBack bool
	// Meter, if set, counts the finished work.
	Meter *Meter
}

// Copier is safe for concurrent use. All its calls share one memory budget.
type Copier struct {
	opts      Options
	memory    *semaphore.Weighted
	uploaders sync.Map // from a destination to its store with small parts
}

// New returns a Copier.
func New(opts Options) *Copier {
	opts.Concurrency = cmp.Or(opts.Concurrency, DefaultConcurrency)
	return &Copier{opts: opts, memory: semaphore.NewWeighted(memoryBudget)}
}

// All copies every job and passes each outcome to done, one call at a time. It stops at the first
// error that done returns. A nil done stops at the first failed copy.
func (c *Copier) All(ctx context.Context, jobs iter.Seq[Job], done func(Job, Result, error) error) error {
	var mu sync.Mutex
	return Each(ctx, c.opts.Concurrency, jobs, func(ctx context.Context, job Job) error {
		result, err := c.Copy(ctx, job)
		if done == nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		return done(job, result, err)
	})
}

// Each calls do for every item, up to limit at once, and stops at the first error. A limit of 0 means
// DefaultConcurrency.
func Each[T any](ctx context.Context, limit int, items iter.Seq[T], do func(context.Context, T) error) error {
	if limit == 1 {
		for item := range items {
			if err := cmp.Or(do(ctx, item), ctx.Err()); err != nil {
				return err
			}
		}
		return nil
	}
	group, running := errgroup.WithContext(ctx)
	// Workers are reused because each new goroutine must grow its stack for the S3 client.
	queue := make(chan T)
	work := func(item T) error {
		for more := true; more; item, more = <-queue {
			if err := do(running, item); err != nil {
				return err
			}
		}
		return nil
	}
	unstarted := cmp.Or(limit, DefaultConcurrency)
	for item := range items {
		if running.Err() != nil {
			break
		}
		if unstarted != 0 {
			unstarted--
			group.Go(func() error { return work(item) })
			continue
		}
		select {
		case queue <- item:
		case <-running.Done():
		}
	}
	close(queue)
	return cmp.Or(group.Wait(), ctx.Err())
}
