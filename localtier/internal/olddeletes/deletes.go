package olddeletes

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

const (
	// PollEvery lets an owner respond within the 8 seconds for which a delete of release 0.6.0 waits.
	PollEvery = 3 * time.Second
	// stepTimeout bounds the upload of the backlog, and the completion of one delete.
	stepTimeout = time.Minute
	// uploadedLife is when an owner removes a response whose requester has died.
	uploadedLife = time.Minute
	// listTimeout bounds one poll of the catalog.
	listTimeout = 5 * time.Second
)

// Shard is what Deletes needs from its shard.
type Shard interface {
	// Flush returns once all rows accepted so far are published.
	Flush(ctx context.Context) error
	// StreamEnds returns the last seq of each stream that has local rows from a seq on.
	StreamEnds(ctx context.Context, from segment.Seq) (map[string]segment.Seq, error)
	// StoppedBy returns why the shard has stopped, or nil.
	StoppedBy() error
}

// Deletes completes the pending deletes of one shard. It is safe for concurrent use, because the
// catalog orders the changes of each record.
type Deletes struct {
	*shardenv.Env
	shard Shard
	work  chan []stranded.Forced // capacity 1
	// listedAt is the shard's next seq before the latest listing in which each of its deletes had a cut.
	listedAt atomic.Uint64
}

// New returns a shard's Deletes. Call Adopt before the shard serves.
func New(env *shardenv.Env, shard Shard) *Deletes {
	return &Deletes{Env: env, shard: shard, work: make(chan []stranded.Forced, 1)}
}

func list(ctx context.Context, cat catalog.Catalog, delays latency.Delays) ([]stranded.Forced, error) {
	ctx, cancel := context.WithTimeout(ctx, delays.ForCatalog(listTimeout))
	defer cancel()
	return stranded.ListForced(ctx, cat)
}

// Poll makes one query for all shards, and passes their work to Run. It never waits for the bucket.
func Poll(ctx context.Context, cat catalog.Catalog, delays latency.Delays, shards []*Deletes) {
	before := make([]segment.Seq, len(shards))
	for i, d := range shards {
		before[i] = d.next()
	}
	all, err := list(ctx, cat, delays)
	if err != nil {
		return // the lease renewal reports an outage
	}
	for i, d := range shards {
		if !slices.ContainsFunc(all, d.needsCut) {
			d.listedAt.Store(uint64(before[i]))
		}
		if work := d.due(all); len(work) > 0 {
			select {
			case d.work <- work:
			default: // the next poll finds it again
			}
		}
	}
}

// due returns the records that the shard must act on. Shard 0 also has those of closed epochs.
func (d *Deletes) due(all []stranded.Forced) (work []stranded.Forced) {
	for _, f := range all {
		ownRows := f.Chain() == d.Chain && f.Term <= d.Term()
		inherited := d.Chain.Shard == 0 && f.Epoch < d.Chain.Epoch
		awaitsRequester := f.State == stranded.Uploaded && f.Age <= uploadedLife
		if (ownRows || inherited) && !awaitsRequester {
			work = append(work, f)
		}
	}
	return work
}

func (d *Deletes) needsCut(f stranded.Forced) bool { return f.Chain() == d.Chain && f.Cut == nil }

// Run acts on the work from Poll until ctx ends. After a failure, the next poll repeats it.
func (d *Deletes) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case work := <-d.work:
			d.servePolled(ctx, work)
		}
	}
}

func (d *Deletes) servePolled(ctx context.Context, work []stranded.Forced) {
	if d.shard.StoppedBy() != nil {
		return
	}
	wakeup.Yield(ctx)
	err := d.serve(ctx, work)
	outdated := errors.Is(err, catalog.ErrConflict) // another process has changed a record since the poll
	if err != nil && !outdated && ctx.Err() == nil {
		d.Logger.Warn("cannot complete a forced delete; retrying", "chain", d.Chain.String(), "error", err)
	}
}

// Adopt stores which of the directory's rows precede each delete. Call it before a new owner's first
// upload, so that a successor can trim that upload without this disk.
func (d *Deletes) Adopt(ctx context.Context, start Start) (work []stranded.Forced, _ error) {
	note, err := d.readContact()
	if err != nil {
		return nil, err
	}
	d.listedAt.Store(uint64(d.next()))
	err = statetable.Retry(ctx, func() error {
		all, err := list(ctx, d.Catalog, d.Delays())
		if err != nil {
			return err
		}
		work = d.due(all)
		return d.storeCuts(ctx, work, func(f *stranded.Forced) stranded.DeleteBound { return d.cutAtStart(f, start, note) })
	})
	if err != nil {
		return nil, err
	}
	if note.Term >= d.Term() {
		return work, d.removeContact()
	}
	return work, nil
}

// ServeAdopted completes the deletes that cover rows on the disk, which the shard must not serve.
// The others are left to Run.
func (d *Deletes) ServeAdopted(ctx context.Context, work []stranded.Forced) error {
	if !slices.ContainsFunc(work, func(f stranded.Forced) bool { return d.mayCoverLocalRows(ctx, &f) }) {
		return nil
	}
	return statetable.Retry(ctx, func() error {
		all, err := list(ctx, d.Catalog, d.Delays())
		if err != nil {
			return err
		}
		return d.serve(ctx, d.due(all))
	})
}

func (d *Deletes) mayCoverLocalRows(ctx context.Context, f *stranded.Forced) bool {
	if f.Chain() != d.Chain || f.State != stranded.Committed {
		return false
	}
	ends, err := d.shard.StreamEnds(ctx, f.From)
	for stream := range ends {
		if f.Matches(stream) {
			return true
		}
	}
	return err != nil
}

// storeCuts uses cutOf for the deletes that have returned. The others cover every row so far.
func (d *Deletes) storeCuts(ctx context.Context, work []stranded.Forced, cutOf func(*stranded.Forced) stranded.DeleteBound) error {
	for i := range work {
		f := &work[i]
		if !d.needsCut(*f) {
			continue
		}
		// A restored catalog can have a record that this shard has completed since.
		if err := d.Witness.Recheck(ctx); err != nil {
			return err
		}
		f.Cut = &stranded.DeleteBound{Term: f.Term, Before: d.next()}
		if f.State != stranded.Requested {
			*f.Cut = cutOf(f)
		}
		if err := f.Store(ctx, d.Catalog); err != nil {
			return err
		}
	}
	return nil
}

// serve records which rows precede each delete, publishes them, and then finishes the deletes.
func (d *Deletes) serve(ctx context.Context, work []stranded.Forced) error {
	if err := d.storeCuts(ctx, work, d.cutWhileRunning); err != nil {
		return err
	}
	if err := latency.Within(ctx, stepTimeout, d.shard.Flush); err != nil {
		return err
	}
	for i := range work {
		err := latency.Within(ctx, stepTimeout, func(ctx context.Context) error { return d.finish(ctx, &work[i]) })
		if err != nil {
			return err
		}
	}
	return nil
}

// FinishClosed finishes the deletes of a chain that has just been closed.
func (d *Deletes) FinishClosed(ctx context.Context) error {
	all, err := list(ctx, d.Catalog, d.Delays())
	if err != nil {
		return err
	}
	for i := range all {
		f := &all[i]
		if f.Chain() != d.Chain || f.State != stranded.Committed {
			continue
		}
		err := d.complete(ctx, f)
		if finishedByNextEpoch := errors.Is(err, catalog.ErrConflict); err != nil && !finishedByNextEpoch {
			return err
		}
	}
	return nil
}

// finish runs once every earlier row of the delete's chain is published or left to salvage.
func (d *Deletes) finish(ctx context.Context, f *stranded.Forced) error {
	switch f.State {
	case stranded.Requested:
		f.State = stranded.Uploaded
		return f.Store(ctx, d.Catalog)
	case stranded.Uploaded:
		return f.Remove(ctx, d.Catalog)
	default:
		return d.complete(ctx, f)
	}
}
