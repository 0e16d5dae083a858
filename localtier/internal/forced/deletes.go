package forced

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/internal/timeout"
	"github.com/strandline/strandline/segment"
)

const (
	// attemptTimeout bounds one attempt, which includes the upload of the backlog.
	attemptTimeout = time.Minute
	// uploadedLife is when an owner removes a response whose requester has died.
	uploadedLife = time.Minute
	// conflictPause lets another process finish its change of a record.
	conflictPause = 50 * time.Millisecond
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
	// TrimCatalog returns the complete catalog, or fails if the writer was given only a part.
	TrimCatalog(ctx context.Context) (catalog.Catalog, error)
}

// Deletes completes the forced deletes of one shard. It is safe for concurrent use, because the
// catalog orders the changes of each record.
type Deletes struct {
	*shardenv.Env
	shard   Shard
	contact *Contact
	polls   chan Poll // capacity 1
}

// NewDeletes returns a shard's Deletes. Call Adopt before the shard serves.
func NewDeletes(env *shardenv.Env, shard Shard, contact *Contact) *Deletes {
	return &Deletes{Env: env, shard: shard, contact: contact, polls: make(chan Poll, 1)}
}

// Poll is one listing of the forced deletes.
type Poll struct {
	began time.Time
	found []stranded.Forced
}

// List reads the forced deletes of all shards.
func List(ctx context.Context, cat catalog.Catalog, now time.Time, delays latency.Delays) (p Poll, err error) {
	ctx, cancel := context.WithTimeout(ctx, delays.ForCatalog(listTimeout))
	defer cancel()
	p.began = now
	p.found, err = stranded.ListForced(ctx, cat)
	return p, err
}

// Offer passes a poll to Run. It drops the poll if another one is waiting.
func (d *Deletes) Offer(p Poll) {
	select {
	case d.polls <- p:
	default:
	}
}

// Run acts on the offered polls until ctx ends.
func (d *Deletes) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-d.polls:
			work := d.notePoll(p)
			if len(work) == 0 || d.shard.StoppedBy() != nil {
				continue
			}
			wakeup.Yield(ctx)
			if err := d.serve(ctx, work); err != nil && ctx.Err() == nil {
				d.Logger.Warn("cannot complete a forced delete; retrying", "chain", d.Chain.String(), "error", err)
			}
		}
	}
}

// notePoll returns the records that the shard must act on. Shard 0 also has those of closed epochs.
func (d *Deletes) notePoll(p Poll) (work []stranded.Forced) {
	pending := false
	for _, f := range p.found {
		own, open := f.Chain() == d.Chain, f.State != stranded.Uploaded
		if own && open {
			pending = true
		}
		ownRows := own && f.Term <= d.Term()
		inherited := d.Chain.Shard == 0 && f.Epoch < d.Chain.Epoch
		responsible := ownRows || inherited
		due := open || f.Age > uploadedLife
		if responsible && due {
			work = append(work, f)
		}
	}
	if !pending {
		d.contact.renew(p.began)
	}
	return work
}

func (d *Deletes) findWork(ctx context.Context) ([]stranded.Forced, error) {
	p, err := List(ctx, d.Catalog, d.Now(), d.Delays())
	if err != nil {
		return nil, err
	}
	return d.notePoll(p), nil
}

// Adopt stores which of the directory's rows precede each forced delete. Call it before a new
// owner's first upload, so that a successor can trim that upload without this disk.
func (d *Deletes) Adopt(ctx context.Context) ([]stranded.Forced, error) {
	if err := d.contact.load(); err != nil {
		return nil, err
	}
	var work []stranded.Forced
	err := statetable.Retry(ctx, func() (err error) {
		if work, err = d.findWork(ctx); err != nil {
			return err
		}
		return d.storeCuts(ctx, work)
	})
	return work, err
}

// ServeAdopted completes the forced deletes before a new owner's first request. A failure stops the start
// only if the shard may have deleted rows, which it must not serve.
func (d *Deletes) ServeAdopted(ctx context.Context, work []stranded.Forced, bucketDown bool) error {
	needed := slices.ContainsFunc(work, func(f stranded.Forced) bool {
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
	})
	if needed {
		return d.serve(ctx, work)
	}
	if !bucketDown {
		_ = d.serve(ctx, work) // Run retries and reports it
	}
	return nil
}

func (d *Deletes) storeCuts(ctx context.Context, work []stranded.Forced) error {
	for i := range work {
		f := &work[i]
		if f.Chain() != d.Chain || f.Cut != nil {
			continue
		}
		// A restored catalog can have a record that this shard has completed since.
		if err := d.Witness.Recheck(ctx); err != nil {
			return err
		}
		f.Cut = d.contact.cutFor(f)
		if err := f.Store(ctx, d.Catalog); err != nil {
			return err
		}
	}
	return nil
}

// serve continues until a poll finds no more work.
func (d *Deletes) serve(ctx context.Context, work []stranded.Forced) error {
	if len(work) == 0 {
		return nil
	}
	// If another process has changed a record, poll again while the shard runs.
	retry := statetable.RetryPolicy{On: func(err error) bool {
		return errors.Is(err, catalog.ErrConflict) && wakeup.Sleep(ctx, conflictPause) == nil && d.shard.StoppedBy() == nil
	}}
	outdated := false
	return retry.Run(ctx, func() (err error) {
		for err == nil {
			if outdated {
				if work, err = d.findWork(ctx); err != nil || len(work) == 0 {
					return err
				}
			}
			outdated = true
			err = d.attempt(ctx, work)
		}
		return err
	})
}

// attempt records which rows precede each delete, publishes them, and then finishes the deletes.
func (d *Deletes) attempt(ctx context.Context, work []stranded.Forced) error {
	if err := d.storeCuts(ctx, work); err != nil {
		return err
	}
	if err := timeout.Do(ctx, attemptTimeout, d.shard.Flush); err != nil {
		return err
	}
	for i := range work {
		err := timeout.Do(ctx, attemptTimeout, func(ctx context.Context) error { return d.finish(ctx, &work[i]) })
		if err != nil {
			return err
		}
	}
	return nil
}

// FinishClosed finishes the forced deletes of a chain that has just been closed.
func (d *Deletes) FinishClosed(ctx context.Context) error {
	err := d.finishCommitted(ctx)
	finishedByNextEpoch := errors.Is(err, catalog.ErrConflict)
	if finishedByNextEpoch {
		return nil
	}
	return err
}

func (d *Deletes) finishCommitted(ctx context.Context) error {
	p, err := List(ctx, d.Catalog, d.Now(), d.Delays())
	if err != nil {
		return err
	}
	for i := range p.found {
		f := &p.found[i]
		if f.Chain() != d.Chain || f.State != stranded.Committed {
			continue
		}
		if err := d.finish(ctx, f); err != nil {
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
