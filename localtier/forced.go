package localtier

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
)

// An owner that finds a forced delete stores which rows precede it (see contact.go) and publishes
// them. If the delete has stopped waiting by then, the owner also trims them.

const (
	// forcedTimeout bounds one attempt, which includes the upload of the backlog.
	forcedTimeout = time.Minute
	// uploadedLife is when an owner removes a response whose requester has died.
	uploadedLife = time.Minute
)

// forcedPoll is one listing of the forced deletes.
type forcedPoll struct {
	began time.Time
	found []stranded.Forced
}

func pollForced(ctx context.Context, cat Catalog, now time.Time) (p forcedPoll, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	p.began = now
	p.found, err = stranded.ListForced(ctx, statetable.Of(cat))
	return p, err
}

// forcedPollLoop makes one query for all shards, and never waits for the bucket.
func (w *Writer) forcedPollLoop(ctx context.Context) {
	wakeup.Poll{Every: stranded.ForcedPoll}.Repeat(ctx, func() {
		held := w.held()
		p, err := pollForced(ctx, w.opts.Catalog, w.opts.Now())
		if err != nil {
			return // the lease renewal reports an outage
		}
		for _, s := range held {
			select {
			case s.forcedPolls <- p:
			default:
			}
		}
	})
}

func (s *shardLog) forcedLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-s.forcedPolls:
			work := s.notePoll(p)
			if len(work) == 0 || s.stoppedBy() != nil {
				continue
			}
			wakeup.Yield(ctx)
			if err := s.serveForced(ctx, work); err != nil && ctx.Err() == nil {
				s.log.Warn("cannot complete a forced delete; retrying", "chain", s.chain.String(), "error", err)
			}
		}
	}
}

// notePoll returns the records that the shard must act on. Shard 0 also has those of closed epochs.
func (s *shardLog) notePoll(p forcedPoll) (work []stranded.Forced) {
	pending := false
	for _, f := range p.found {
		own, open := f.Chain() == s.chain, f.State != stranded.Uploaded
		if own && open {
			pending = true
		}
		ownRows := own && f.Term <= s.term
		inherited := s.chain.Shard == 0 && f.Epoch < s.chain.Epoch
		responsible := ownRows || inherited
		due := open || f.Age > uploadedLife
		if responsible && due {
			work = append(work, f)
		}
	}
	if !pending {
		s.renewContact(p.began)
	}
	return work
}

func (s *shardLog) forcedWork(ctx context.Context) ([]stranded.Forced, error) {
	p, err := pollForced(ctx, s.catalog, s.now())
	if errors.Is(err, catalog.ErrNoState) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return s.notePoll(p), nil
}

// adoptForced stores which of the directory's rows precede each forced delete. Call it before a new
// owner's first upload, so that a successor can trim that upload without this disk.
func (s *shardLog) adoptForced(ctx context.Context) ([]stranded.Forced, error) {
	if err := s.loadContact(); err != nil {
		return nil, err
	}
	var work []stranded.Forced
	err := statetable.Retry(ctx, func() (err error) {
		if work, err = s.forcedWork(ctx); err != nil {
			return err
		}
		return s.storeCuts(ctx, work)
	})
	return work, err
}

// serveAdopted completes the forced deletes before a new owner's first request. A failure stops the start
// only if the shard may have deleted rows, which it must not serve.
func (s *shardLog) serveAdopted(ctx context.Context, work []stranded.Forced, bucketDown bool) error {
	needed := slices.ContainsFunc(work, func(f stranded.Forced) bool {
		if f.Chain() != s.chain || f.State != stranded.Committed {
			return false
		}
		ends, _, err := s.streamEnds(ctx, f.From)
		for stream := range ends {
			if f.Matches(stream) {
				return true
			}
		}
		return err != nil
	})
	if needed {
		return s.serveForced(ctx, work)
	}
	if !bucketDown {
		_ = s.serveForced(ctx, work) // forcedLoop retries and reports it
	}
	return nil
}

func (s *shardLog) storeCuts(ctx context.Context, work []stranded.Forced) error {
	for i := range work {
		f := &work[i]
		if f.Chain() != s.chain || f.Cut != nil {
			continue
		}
		// A restored catalog can have a record that this shard has completed since.
		if err := s.witness.Recheck(ctx); err != nil {
			return err
		}
		f.Cut = s.cutFor(f)
		if err := f.Store(ctx, statetable.Writable(s.catalog)); err != nil {
			return err
		}
	}
	return nil
}

// serveForced continues until a poll finds no more work.
func (s *shardLog) serveForced(ctx context.Context, work []stranded.Forced) error {
	if len(work) == 0 {
		return nil
	}
	// If another process has changed a record, poll again while the shard runs.
	retry := statetable.RetryPolicy{On: func(err error) bool {
		return errors.Is(err, catalog.ErrConflict) && pause(ctx, retryFlush) && s.stoppedBy() == nil
	}}
	outdated := false
	return retry.Run(ctx, func() (err error) {
		for err == nil {
			if outdated {
				if work, err = s.forcedWork(ctx); err != nil || len(work) == 0 {
					return err
				}
			}
			outdated = true
			err = s.attemptForced(ctx, work)
		}
		return err
	})
}

// attemptForced records which rows precede each delete, publishes them, and then finishes the deletes.
func (s *shardLog) attemptForced(ctx context.Context, work []stranded.Forced) error {
	if err := s.storeCuts(ctx, work); err != nil {
		return err
	}
	if err := within(ctx, forcedTimeout, s.flush); err != nil {
		return err
	}
	for i := range work {
		err := within(ctx, forcedTimeout, func(ctx context.Context) error { return s.finishForced(ctx, &work[i]) })
		if err != nil {
			return err
		}
	}
	return nil
}

// finishClosed finishes the forced deletes of a chain that has just been closed.
func (s *shardLog) finishClosed(ctx context.Context) error {
	err := s.finishCommitted(ctx)
	finishedByNextEpoch := errors.Is(err, catalog.ErrConflict)
	if finishedByNextEpoch || errors.Is(err, catalog.ErrNoState) {
		return nil
	}
	return err
}

func (s *shardLog) finishCommitted(ctx context.Context) error {
	p, err := pollForced(ctx, s.catalog, s.now())
	if err != nil {
		return err
	}
	for i := range p.found {
		f := &p.found[i]
		if f.Chain() != s.chain || f.State != stranded.Committed {
			continue
		}
		if err := s.finishForced(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

// finishForced runs once every earlier row of the delete's chain is published or left to salvage.
func (s *shardLog) finishForced(ctx context.Context, f *stranded.Forced) error {
	switch state := statetable.Writable(s.catalog); f.State {
	case stranded.Requested:
		f.State = stranded.Uploaded
		return f.Store(ctx, state)
	case stranded.Uploaded:
		return f.Remove(ctx, state)
	default:
		return s.completeForced(ctx, f)
	}
}
