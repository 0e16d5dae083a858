package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// PrefixDelete deletes all streams whose name starts with Prefix.
type PrefixDelete struct {
	Prefix string
	// DryRun only counts the streams. Purge and Force are as in DeleteOptions, except that a dry run
	// takes no shard. A command's dry run needs Force to leave out the owners that it cannot reach.
	DryRun, Purge, Force bool
	// OwnedOnly limits it to this process's shards. Another writer sets it.
	OwnedOnly bool
	// Reference is stored in the receipt of a purge.
	Reference string
}

// PrefixDeleted is the result of DeletePrefix.
type PrefixDeleted struct {
	streamops.Deletion
	// Skipped shards had no reachable writer. A dry run omits their unpublished rows, and Force has taken them over.
	Skipped []segment.Shard
	// Owned are the chains that an OwnedOnly request covered.
	Owned []segment.Chain
	// Receipt is as in Deleted. An OwnedOnly request has none, because the writer that sent it does.
	Receipt string
	// LimitedTo has the covered prefixes, if the token covers only a part of the requested one.
	LimitedTo []string
}

// tokenLimit returns the parts of a prefix that a token covers, or nil if it covers all of it.
func tokenLimit(requested string, covered []string) []string {
	if slices.Equal(covered, []string{requested}) {
		return nil
	}
	return covered
}

// DeletePrefix is Delete for many streams. Each owner deletes those of its own shards. It is not
// atomic: after an error, repeat it. For a limited token, it covers only that token's streams.
func (s *Session) DeletePrefix(ctx context.Context, q PrefixDelete) (PrefixDeleted, error) {
	out := PrefixDeleted{Deletion: streamops.Deletion{Sample: []string{}}}
	r, err := s.rightsWithin(access.Admin, q.Prefix)
	if err = cmp.Or(err, streamops.CheckDeletePrefix(q.Prefix)); err != nil {
		return out, err
	}
	prefixes := r.Streams.Within(q.Prefix)
	if err := streamops.CheckPrefixesUnprotected(ctx, s.State(), prefixes); err != nil {
		return out, err
	}
	receipt, err := s.newReceiptRun(ctx, q.Purge, Purge{Kind: erasure.KindPurge, Reference: q.Reference, Prefixes: prefixes, Named: q.Prefix})
	if err != nil {
		return out, err
	}
	if !receipt.wanted || q.DryRun || q.OwnedOnly || s.trimmer == nil {
		return s.deletePrefixes(ctx, q, prefixes)
	}
	if err := s.ReferToWriter(ctx); err != nil {
		return out, err
	}
	err = receipt.around(ctx, func(ctx context.Context) (err error) {
		out, err = s.deletePrefixes(ctx, q, prefixes)
		return err
	})
	out.Receipt = receipt.id
	return out, err
}

// deletePrefixes deletes the parts of the requested prefix that the caller may delete.
func (s *Session) deletePrefixes(ctx context.Context, q PrefixDelete, prefixes []string) (_ PrefixDeleted, err error) {
	out := PrefixDeleted{Deletion: streamops.Deletion{Sample: []string{}}, LimitedTo: tokenLimit(q.Prefix, prefixes)}
	requested := q.Prefix
	var unmatched []string // prefixes that no stream has
	for i := 0; i < len(prefixes) && err == nil; i++ {
		var part PrefixDeleted
		q.Prefix = prefixes[i]
		part, err = s.deleteWholePrefix(ctx, q)
		s.endPrefixLeases(ctx, q, err)
		if out.Streams > 0 && !q.DryRun {
			err = partlyDeleted(err)
		}
		if part.Streams == 0 {
			unmatched = append(unmatched, q.Prefix)
		}
		out.Add(part.Deletion)
		out.Skipped = slices.Compact(slices.Sorted(slices.Values(append(out.Skipped, part.Skipped...))))
		out.Owned = slices.DeleteFunc(part.Owned, func(c segment.Chain) bool { return i > 0 && !slices.Contains(out.Owned, c) })
	}
	if err != nil || q.OwnedOnly {
		return out, err
	}
	if len(unmatched) == len(prefixes) {
		if err := s.checkDeleteMissesNoTopic(ctx, requested); err != nil {
			return out, err
		}
	}
	if q.Purge && !q.DryRun && len(unmatched) > 0 {
		return out, s.streams.EraseFromEvents(ctx, unmatched)
	}
	return out, nil
}

func (s *Session) deleteWholePrefix(ctx context.Context, q PrefixDelete) (PrefixDeleted, error) {
	d := &prefixDeletion{Session: s, q: q, out: PrefixDeleted{Deletion: streamops.Deletion{Sample: []string{}}}}
	if s.trimmer == nil {
		return d.out, ErrCannotDelete
	}
	if q.DryRun {
		err := s.newTakeovers(false).run(ctx, func() error { return d.count(ctx) })
		return d.out, offerForce(err)
	}
	// The holders mean nothing in a catalog that has lost commits, which a listing detects.
	if err := streamops.EachStream(ctx, s.catalog, q.Prefix, "", func(*catalog.Stream) (bool, error) { return false, nil }); err != nil {
		return d.out, fmt.Errorf("nothing was deleted: %w", err)
	}
	d.takeovers = s.newTakeovers(q.Force)
	defer d.takeovers.release()
	err := d.takeovers.run(ctx, func() error { return d.untilStable(ctx) })
	d.out.Skipped = d.takeovers.shards()
	if d.started {
		err = partlyDeleted(err)
	}
	if !q.Force {
		err = offerForce(err)
	}
	return d.out, err
}

var errShardMoved = errors.New("a shard changed its owner during the delete, so streams may remain")

// partlyDeleted corrects a refusal that came after part of the work. Repeating the request would
// also delete the rows that were appended since.
func partlyDeleted(err error) error {
	if !errors.Is(err, ErrAwaitsTakeover) {
		return err
	}
	return &UnreachableError{Cause: fmt.Errorf("some streams may have been deleted, but others remain: %w", ErrAwaitsTakeover), Sent: true}
}

// prefixDeletion is one call of DeletePrefix.
type prefixDeletion struct {
	*Session
	takeovers *takeovers
	// started means that something may have been deleted, so a client must not retry by itself.
	started bool

	q         PrefixDelete
	out       PrefixDeleted
	progress  streamops.PrefixProgress // of deleteRest
	recording *Recording               // of the same attempt as progress
}

// untilStable repeats the delete while shards change their owners.
func (d *prefixDeletion) untilStable(ctx context.Context) error {
	for began := time.Now(); ; {
		d.Session = d.takeovers.currentSession()
		err := d.attempt(ctx)
		if !errors.Is(err, errShardMoved) {
			return err
		}
		if time.Since(began) > d.HoldLimit() || wakeup.Sleep(ctx, holdPoll) != nil {
			return &UnreachableError{Cause: err}
		}
	}
}

// count divides the work as a delete does, so it needs no other scope at the peers.
func (d *prefixDeletion) count(ctx context.Context) error {
	holders, err := d.holders(ctx, nil)
	if err != nil {
		return err
	}
	holders = slices.DeleteFunc(holders, func(h holder) bool {
		here := d.serves(ctx, h.chain)
		if here {
			d.out.Owned = append(d.out.Owned, h.chain)
		}
		return here
	})
	if d.q.OwnedOnly {
		return d.countIn(ctx, d.out.Owned, true)
	}
	if d.role == RoleCommand { // a server lists the shards that it cannot reach
		if i := slices.IndexFunc(holders, d.mayAsk); i >= 0 {
			return holders[i].referral("")
		}
		if len(holders) > 0 && !d.q.Force {
			return outOfReach(holders)
		}
	}
	var counted []segment.Chain
	for _, owner := range d.peersOf(holders) {
		covered, err := d.deleteAt(ctx, owner)
		if err != nil {
			return err
		}
		counted = append(counted, covered...)
	}
	for _, h := range holders {
		if !slices.Contains(counted, h.chain) {
			d.out.Skipped = append(d.out.Skipped, h.chain.Shard)
		}
	}
	return d.countIn(ctx, counted, false)
}

// countIn counts the streams that deleteIn would delete.
func (d *prefixDeletion) countIn(ctx context.Context, chains []segment.Chain, inside bool) error {
	selected, err := d.selector(ctx, chains, inside)
	if err != nil {
		return err
	}
	alone := &Session{epoch: d.epoch, caller: Caller{Forwarding: ForwardDeclined}}
	q := StreamQuery{Prefix: d.q.Prefix}
	pending, err := alone.unpublished(ctx, &q)
	if err != nil {
		return err
	}
	err = alone.listStreams(ctx, q, access.Limits{}, pending.Last, func(st *Stream) error {
		if (!st.Deleted || d.q.Purge) && selected(st.Name) {
			d.out.Add(streamops.Deletion{Streams: 1, Sample: []string{st.Name}})
		}
		return nil
	})
	d.out.Skipped = slices.Compact(slices.Sorted(slices.Values(append(d.out.Skipped, pending.Skipped...))))
	return err
}

// holders lists the chains that a delete cannot cover without their owners. They are all in one epoch.
func (s *Session) holders(ctx context.Context, paused pausedShards) (holders []holder, _ error) {
	rows, err := s.catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	now, err := s.catalog.Now(ctx)
	if err != nil {
		return nil, err
	}
	for i := range rows {
		h, err := s.holderOf(ctx, &rows[i], now, paused, s.endedCleanly)
		if err != nil {
			return nil, err
		}
		if h.state != heldByNobody {
			holders = append(holders, h)
		}
	}
	return holders, nil
}

func (s *Session) holdersExcept(ctx context.Context, paused pausedShards, done []segment.Chain) ([]holder, error) {
	holders, err := s.holders(ctx, paused)
	return slices.DeleteFunc(holders, func(h holder) bool { return slices.Contains(done, h.chain) }), err
}

func (d *prefixDeletion) attempt(ctx context.Context) (err error) {
	d.progress, d.recording = streamops.PrefixProgress{}, d.Recording()
	var delegated []segment.Chain
	if !d.q.OwnedOnly {
		// Own shards are paused only afterwards, or two writers could wait for each other.
		if delegated, err = d.deleteAtPeers(ctx); err != nil {
			return err
		}
	}
	return d.whilePaused(ctx, []string{d.q.Prefix}, true, func(ctx context.Context, paused pausedShards) error {
		return d.deleteRest(ctx, paused, delegated)
	})
}

// deleteRest deletes the streams that no peer has deleted.
func (d *prefixDeletion) deleteRest(ctx context.Context, paused pausedShards, delegated []segment.Chain) error {
	before, err := d.remainingHolders(ctx, paused, delegated)
	if err != nil {
		return err
	}
	d.out.Owned = nil
	for _, h := range before {
		if h.state != heldHere {
			return errShardMoved
		}
		d.out.Owned = append(d.out.Owned, h.chain)
	}
	if d.q.OwnedOnly {
		err = d.deleteIn(ctx, d.out.Owned, true)
	} else {
		err = d.deleteIn(ctx, delegated, false)
	}
	if err != nil {
		return err
	}
	after, err := d.remainingHolders(ctx, paused, delegated)
	if err == nil && !slices.Equal(before, after) {
		return errShardMoved
	}
	return err
}

// remainingHolders returns the holders that the rest of the delete depends on.
func (d *prefixDeletion) remainingHolders(ctx context.Context, paused pausedShards, delegated []segment.Chain) ([]holder, error) {
	holders, err := d.holdersExcept(ctx, paused, delegated)
	return slices.DeleteFunc(holders, func(h holder) bool { return d.q.OwnedOnly && h.state != heldHere }), err
}

// selector selects the streams that are in the given chains, or with inside false, all others.
func (s *Session) selector(ctx context.Context, chains []segment.Chain, inside bool) (_ func(stream string) bool, err error) {
	c, shards := segment.Chain{}, uint32(1)
	if len(chains) > 0 {
		c = chains[0]
		shards, err = s.shardsIn(ctx, c.Epoch)
	}
	return func(stream string) bool {
		c.Shard = segment.ShardOf(stream, shards)
		return slices.Contains(chains, c) == inside
	}, err
}

// deleteIn deletes the matching streams that selector selects.
func (d *prefixDeletion) deleteIn(ctx context.Context, chains []segment.Chain, inside bool) error {
	selected, err := d.selector(ctx, chains, inside)
	if err != nil {
		return err
	}
	d.started = true
	outcome := func(streams int, err error) Outcome {
		return Outcome{eventDeletePrefix, d.q.Prefix, printable.Count(streams, "stream") + " " + deletedVerb(d.q.Purge), err}
	}
	announced, committed := false, 0
	record := func(ctx context.Context, streams int, last bool) {
		committed = streams
		switch {
		case last && (streams > 0 || len(d.takeovers.shards()) > 0): // each writer records the streams that it deleted itself
			d.recording.Committed(ctx, outcome(streams, nil))
		case streams > 0 && !announced: // a crash before the last batch must not hide who deleted the first
			announced = true
			d.recording.Committed(ctx, Outcome{Kind: eventDeletePrefix, Subject: d.q.Prefix, Detail: prefixStarted})
		}
	}
	done, err := d.streams.DeletePrefix(ctx, d.q.Prefix, streamops.DeleteOptions{Purge: d.q.Purge, Only: selected, Progress: &d.progress, Committed: record})
	d.out.Add(done)
	switch {
	case done.Streams > 0 && done.Streams == committed:
		d.recording.Finish(ctx, outcome(done.Streams, nil))
	case err != nil:
		d.recording.Finish(ctx, outcome(committed, err))
	}
	return err
}
