package streamops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// An idle stream is deleted like any other: while the catalog has all its rows and none can be
// appended. The shard's owner ensures that by pausing the stream. The auditor does it only in a shard
// whose last owner stopped cleanly. Either commit fails once another term has begun.

// IdleEvent is the kind of the event of a batch of idle streams. Its subject is the prefix of their rule.
const IdleEvent = "delete-idle"

// IdleHolder is whoever can keep rows from entering some chains.
type IdleHolder interface {
	// Holds reports whether it can do that for an open chain in its present term.
	Holds(ctx context.Context, row *catalog.ChainRow) (bool, error)
	// Delete runs d while it does so.
	Delete(ctx context.Context, d *IdleDelete) error
}

// IdleResult is the result of DeleteIdle.
type IdleResult struct {
	Streams int // how many were deleted
	// Wait is the time until the first of the postponed requests is due, or 0 if there is none.
	Wait time.Duration
}

// DeleteIdle completes the auditor's requests for the chains of a holder. Without requests it makes one query.
func (m *Manager) DeleteIdle(ctx context.Context, h IdleHolder) (IdleResult, error) {
	page, err := m.state.ListState(ctx, statetable.Idle, "", 1)
	if err != nil {
		return IdleResult{}, err
	}
	if len(page.Records) == 0 {
		return IdleResult{}, nil
	}
	rows, err := m.cat.Chains(ctx)
	if err != nil {
		return IdleResult{}, err
	}
	run := idleRun{m: m, holder: h, owners: catalog.OwnersOf(rows), now: page.Now, batch: map[int64]idleClaim{}}
	var errs []error
	for i := range rows {
		if !takesAppends(&rows[i], rows) {
			continue
		}
		if err := run.addChain(ctx, &rows[i]); err != nil {
			errs = append(errs, fmt.Errorf("delete the idle streams of shard %d: %w", rows[i].Shard, err))
		}
	}
	if err := run.flush(ctx); err != nil {
		errs = append(errs, fmt.Errorf("delete idle streams: %w", err))
	}
	return run.result, errors.Join(errs...)
}

// takesAppends reports whether a chain is open, and no other epoch has an owner that could append to its streams.
func takesAppends(row *catalog.ChainRow, all []catalog.ChainRow) bool {
	ownedElsewhere := func(other catalog.ChainRow) bool { return other.Epoch != row.Epoch && !other.Closed && other.Term != 0 }
	return !row.Closed && !slices.ContainsFunc(all, ownedElsewhere)
}

// idleRun is one call of DeleteIdle. It joins small requests, because each batch costs uploads.
type idleRun struct {
	m      *Manager
	holder IdleHolder
	owners catalog.Owners // as of before every other check
	now    time.Time
	result IdleResult

	batch    map[int64]idleClaim   // by stream ID
	finished []catalog.StateChange // deletes the batch's requests
}

// idleClaim says that a stream got no row for some time after its row at a position.
type idleClaim struct {
	last segment.Pos
	idle time.Duration
}

func (r *idleRun) addChain(ctx context.Context, row *catalog.ChainRow) error {
	held, err := r.holder.Holds(ctx, row)
	if err != nil {
		return err
	}
	if !held {
		return nil
	}
	records, err := catalog.AllState(ctx, r.m.state, idleKeys(row.Chain))
	if err != nil {
		return err
	}
	if len(records) == 0 {
		return nil
	}
	unseenUntil, err := stranded.UnseenUntil(ctx, r.m.cat, row, r.now)
	if err != nil {
		return err
	}
	for i := range records {
		if err := r.addRequest(ctx, &records[i], unseenUntil); err != nil {
			return err
		}
	}
	return nil
}

// addRequest postpones a request while one of its streams may have a recent row that awaits salvage.
func (r *idleRun) addRequest(ctx context.Context, rec *catalog.StateRecord, unseenUntil time.Time) error {
	request, err := decodeIdleRequest(rec)
	if err != nil {
		return err
	}
	if wait := unseenUntil.Add(request.Idle).Sub(r.now); wait > 0 {
		if r.result.Wait == 0 || wait < r.result.Wait {
			r.result.Wait = wait
		}
		return nil
	}
	if len(r.batch)+len(request.Streams) > batchSize {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	for _, s := range request.Streams {
		known := r.batch[s.ID]
		if known.last.Less(s.Last) || known.last == s.Last && known.idle < request.Idle {
			r.batch[s.ID] = idleClaim{s.Last, request.Idle}
		}
	}
	r.finished = append(r.finished, removal(rec.Key))
	return nil
}

// flush deletes the batch. After an error its requests remain, and are repeated.
func (r *idleRun) flush(ctx context.Context) error {
	d, finished := &IdleDelete{m: r.m, owners: r.owners, claims: r.batch}, r.finished
	r.batch, r.finished = map[int64]idleClaim{}, nil
	if err := d.findNames(ctx); err != nil {
		return err
	}
	if len(d.Streams) > 0 {
		if err := r.holder.Delete(ctx, d); err != nil {
			return err
		}
	}
	for _, n := range d.live {
		r.result.Streams += n
	}
	return r.m.updateInBatches(ctx, finished)
}

// IdleDelete is the deletion of one batch of streams.
type IdleDelete struct {
	// Streams are the names, in order.
	Streams []string

	m      *Manager
	owners catalog.Owners
	claims map[int64]idleClaim

	cuts    []catalog.StreamCut
	live    map[string]int // by the prefix of their rule, how many of the cuts' streams were not deleted before
	inDoubt bool
}

func (d *IdleDelete) findNames(ctx context.Context) error {
	if len(d.claims) == 0 {
		return nil
	}
	pages, err := d.m.cat.WalkStreams(ctx, slices.Sorted(maps.Keys(d.claims)), 1)
	if err != nil {
		return err
	}
	for id, page := range pages {
		if page.Stream.Last == d.claims[id].last {
			d.Streams = append(d.Streams, page.Stream.Name)
		}
	}
	slices.Sort(d.Streams)
	return nil
}

// Run deletes the streams that are still idle. hasAllRows must fail unless the catalog has every
// acknowledged row of them.
func (d *IdleDelete) Run(ctx context.Context, hasAllRows func(context.Context) error) error {
	return dbsession.Run(ctx, d.m.cat, func(ctx context.Context) error {
		if !d.inDoubt {
			if err := hasAllRows(ctx); err != nil {
				return err
			}
			if err := d.plan(ctx); err != nil {
				return err
			}
		}
		if len(d.cuts) == 0 {
			return nil
		}
		return journal.Batch(ctx, d.commit)
	})
}

// InDoubt reports that a commit may still take effect. It would then delete the start of a stream that
// had continued, so appends must wait until another Run has ended the doubt.
func (d *IdleDelete) InDoubt() bool { return d.inDoubt }

// plan includes the streams that are already deleted, because that delete may lack its journal entry.
func (d *IdleDelete) plan(ctx context.Context) error {
	streams, err := d.m.cat.FindStreams(ctx, d.Streams)
	if err != nil {
		return err
	}
	rules, _, err := catalog.ReadPrefixRules(ctx, d.m.state)
	if err != nil {
		return err
	}
	idle, err := d.m.loadIdleRules(ctx, rules)
	if err != nil {
		return err
	}
	slices.SortFunc(streams, func(a, b catalog.Stream) int { return cmp.Compare(a.Name, b.Name) })
	d.cuts, d.live = nil, map[string]int{}
	for _, s := range streams {
		claim, allowed := d.claims[s.ID], idle.of(s.Name)
		if s.Last != claim.last || allowed == 0 || allowed > claim.idle {
			continue
		}
		d.cuts = append(d.cuts, catalog.StreamCut{Name: s.Name, Delete: true, Through: s.Last})
		if !s.Deleted {
			d.live[rules.RuleFor(s.Name).Prefix]++
		}
	}
	return nil
}

// commit ends a doubt if it succeeds, or fails in a way that the earlier commit must fail too.
func (d *IdleDelete) commit(ctx context.Context) error {
	_, err := d.m.cat.TrimStreams(catalog.WhileOwners(ctx, d.owners), d.cuts)
	switch {
	case err == nil, errors.Is(err, catalog.ErrOwnerChanged), errors.Is(err, catalog.ErrNotFound):
		d.inDoubt = false
	case errors.Is(err, catalog.ErrAmbiguous):
		d.inDoubt = true
	}
	if err != nil {
		return err
	}
	var events []catalog.AuditRow
	for _, prefix := range slices.Sorted(maps.Keys(d.live)) {
		events = append(events, catalog.AuditRow{Kind: IdleEvent, Subject: prefix, Detail: printable.Count(d.live[prefix], "idle stream") + " deleted"})
	}
	return streambatch.AuditAll(ctx, d.m.cat, events)
}

// unowned is the auditor as the IdleHolder of the chains that have no owner.
type unowned struct {
	m     *Manager
	allow func(context.Context) error
}

// Holds needs a record of a clean stop. Any other owner may return with rows that only it knows.
func (u unowned) Holds(ctx context.Context, row *catalog.ChainRow) (bool, error) {
	if row.Term == 0 || u.m.withoutWriters {
		return true, nil
	}
	clean, err := stranded.CleanTerms(ctx, u.m.state, row.Chain)
	return slices.Contains(clean, row.Term), err
}

// Delete can leave a commit in doubt, because the next append needs a new term, which makes it fail.
func (u unowned) Delete(ctx context.Context, d *IdleDelete) error { return d.Run(ctx, u.allow) }

// AssumeNoWriters makes Expire delete idle streams itself. It is for a private copy of a deployment.
func (m *Manager) AssumeNoWriters() { m.withoutWriters = true }
