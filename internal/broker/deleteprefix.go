package broker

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
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// PrefixDelete deletes all streams whose name starts with Prefix.
type PrefixDelete struct {
	Prefix string
	// DryRun only counts the streams. Purge and Force are as in DeleteOptions.
	DryRun, Purge, Force bool
	// OwnedOnly limits it to this process's shards. Another writer sets it.
	OwnedOnly bool
}

// PrefixDeleted is the result of DeletePrefix.
type PrefixDeleted struct {
	streamops.Deletion
	// Skipped shards had no reachable writer.
	Skipped []segment.Shard
	// Owned are the chains that an OwnedOnly request covered.
	Owned []segment.Chain
}

// DeletePrefix is Delete for many streams. Each owner deletes those of its own shards. It is not
// atomic: after an error, repeat it. For a limited token, it covers only that token's streams.
func (s *Session) DeletePrefix(ctx context.Context, q PrefixDelete) (PrefixDeleted, error) {
	out := PrefixDeleted{Deletion: streamops.Deletion{Sample: []string{}}}
	r, err := s.Rights(access.Admin)
	if err = cmp.Or(err, streamops.CheckDeletePrefix(q.Prefix)); err != nil {
		return out, err
	}
	prefixes := r.Streams.Within(q.Prefix)
	if len(prefixes) == 0 {
		return out, s.CheckStream(r, access.Admin, q.Prefix)
	}
	if err := streamops.CheckPrefixesUnprotected(ctx, s.State(), prefixes); err != nil {
		return out, err
	}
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
		if part.Streams == 0 && len(part.Skipped) == 0 {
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
		err := d.count(ctx)
		return d.out, err
	}
	// The holders mean nothing in a catalog that has lost commits, which a listing detects.
	if err := streamops.EachStream(ctx, s.catalog, q.Prefix, "", func(*catalog.Stream) (bool, error) { return false, nil }); err != nil {
		return d.out, fmt.Errorf("nothing was deleted: %w", err)
	}
	if err := d.checkMirrorOwners(ctx); err != nil {
		return d.out, err
	}
	for began := time.Now(); ; {
		err := d.attempt(ctx)
		if d.started {
			err = partlyDeleted(err)
		}
		if !errors.Is(err, errShardMoved) {
			return d.out, err
		}
		d.Session = s.As(s.caller)
		d.tokenName.Store(s.tokenName.Load())
		if time.Since(began) > s.HoldLimit() || wakeup.Sleep(ctx, holdPoll) != nil {
			return d.out, &UnreachableError{Cause: err}
		}
	}
}

var errShardMoved = errors.New("a shard changed its owner during the delete, so streams may remain")

// prefixDeletion is one call of DeletePrefix.
type prefixDeletion struct {
	*Session
	morePrefixes []string // besides q.Prefix; see WithAllRowsOf

	// unacknowledged also counts a stopped owner that may have only such rows.
	unacknowledged bool
	// started means that something may have been deleted, so a client must not retry by itself.
	started bool

	q           PrefixDelete
	out         PrefixDeleted
	progress    streamops.PrefixProgress // of deleteRest
	recording   *Recording               // of the same attempt as progress
	unreachable []holder
	crashed     []holder // those that the last call of holders left out; see bindCrashed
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
	if err := referToPeer(holders); err != nil && d.role == RoleCommand && !d.q.Force {
		return err
	}
	d.q.Force = d.q.Force || d.role != RoleCommand // a server lists the shards that it cannot reach
	delegated, _, err := d.delegate(ctx, holders)
	if err == nil {
		err = d.checkPrefixAbsorbed(ctx, slices.Concat(delegated, d.out.Owned))
	}
	return cmp.Or(err, d.countIn(ctx, delegated, false))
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

func referToPeer(holders []holder) error {
	for _, h := range holders {
		if h.state == heldByPeer {
			return &localtier.NotOwnerError{Shard: h.chain.Shard, Owner: h.owner}
		}
	}
	return nil
}

// holders lists the chains that may have unpublished rows. They are all in one epoch.
func (d *prefixDeletion) holders(ctx context.Context, paused pausedShards) (holders []holder, _ error) {
	rows, err := d.catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	now, err := d.catalog.Now(ctx)
	d.crashed = nil
	for i := 0; i < len(rows) && err == nil; i++ {
		var h holder
		if h, err = d.checkedHolder(ctx, &rows[i], now, paused); err != nil {
			return nil, err
		}
		if d.unacknowledged || !d.q.DryRun && (d.q.Force || !d.q.OwnedOnly) {
			err = d.distrustCrashed(ctx, &h)
		}
		if h.distrusted && !d.unacknowledged && !d.q.Force {
			d.crashed = append(d.crashed, h)
		} else if h.state != heldByNobody {
			holders = append(holders, h)
		}
	}
	return holders, err
}

func (d *prefixDeletion) attempt(ctx context.Context) error {
	d.out.Skipped, d.unreachable, d.progress = nil, nil, streamops.PrefixProgress{}
	d.recording = d.Recording()
	var elsewhere []segment.Chain // covered by their owners, or skipped
	var delegated []segment.Chain // of those, the ones that their owners covered
	if !d.q.OwnedOnly {
		// Own shards are paused only afterwards, or two writers could wait for each other.
		var err error
		if delegated, elsewhere, err = d.deleteAtPeers(ctx); err != nil {
			return err
		}
		if err := d.forceUnreachable(ctx); err != nil {
			return err
		}
	}
	return d.whilePaused(ctx, []string{d.q.Prefix}, true, func(ctx context.Context, paused pausedShards) error {
		return d.deleteRest(ctx, paused, delegated, elsewhere)
	})
}

// deleteRest deletes the streams that no peer has deleted.
func (d *prefixDeletion) deleteRest(ctx context.Context, paused pausedShards, delegated, elsewhere []segment.Chain) error {
	before, err := d.holdersExcept(ctx, paused, elsewhere)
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
	} else if err = d.checkPrefixAbsorbed(ctx, slices.Concat(delegated, d.out.Owned)); err == nil {
		if err = d.bindCrashed(ctx, stranded.Prefix(d.q.Prefix), d.q.Purge, d.crashed...); err == nil {
			err = d.deleteIn(ctx, delegated, false)
		}
	}
	if err != nil {
		return err
	}
	after, err := d.holdersExcept(ctx, paused, elsewhere)
	if err == nil && !slices.Equal(before, after) {
		return errShardMoved
	}
	return err
}

// holdersExcept returns the holders that the rest of the delete depends on.
func (d *prefixDeletion) holdersExcept(ctx context.Context, paused pausedShards, done []segment.Chain) ([]holder, error) {
	holders, err := d.holders(ctx, paused)
	return slices.DeleteFunc(holders, func(h holder) bool {
		return slices.Contains(done, h.chain) || d.q.OwnedOnly && h.state != heldHere
	}), err
}

// selector selects the streams that are in the given chains, or with inside false, all others.
func (d *prefixDeletion) selector(ctx context.Context, chains []segment.Chain, inside bool) (_ func(stream string) bool, err error) {
	c, shards := segment.Chain{}, uint32(1)
	if len(chains) > 0 {
		c = chains[0]
		shards, err = d.shardsIn(ctx, c.Epoch)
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
		case last && (streams > 0 || len(d.unreachable) > 0): // each writer records the streams that it deleted itself
			d.recording.Committed(ctx, outcome(streams, nil))
		case streams > 0 && !announced: // a crash before the last batch must not hide who deleted the first
			announced = true
			d.recording.Committed(ctx, Outcome{Kind: eventDeletePrefix, Subject: d.q.Prefix, Detail: "delete started"})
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

// deleteAtPeers returns the chains whose owners deleted their streams, and those together with
// the chains whose published rows are all that this process must delete.
func (d *prefixDeletion) deleteAtPeers(ctx context.Context) (delegated, handled []segment.Chain, _ error) {
	holders, err := d.holders(ctx, nil)
	if err != nil {
		return nil, nil, err
	}
	holders = slices.DeleteFunc(holders, func(h holder) bool { return d.serves(ctx, h.chain) || h.state == heldByEmbedded && d.Owns(h.chain) })
	if err := referToPeer(holders); err != nil && !d.Forwards() && !d.ownerTried(d.q.Force) {
		return nil, nil, err
	}
	return d.delegate(ctx, holders)
}

// delegate sends the request to each holder that is a reachable peer, and skips the others.
func (d *prefixDeletion) delegate(ctx context.Context, holders []holder) (delegated, handled []segment.Chain, _ error) {
	byOwner := map[string][]holder{}
	for _, h := range holders {
		if h.state == heldByPeer && d.Forwards() {
			byOwner[h.owner] = append(byOwner[h.owner], h)
		} else if err := d.skip(ctx, h); err != nil {
			return nil, nil, err
		}
		handled = append(handled, h.chain)
	}
	for _, owner := range slices.Sorted(maps.Keys(byOwner)) {
		covered, err := d.deleteAt(ctx, byOwner[owner])
		if err != nil {
			return nil, nil, err
		}
		delegated = append(delegated, covered...)
	}
	return delegated, handled, nil
}

func (d *prefixDeletion) skip(ctx context.Context, holders ...holder) error {
	if len(holders) > 0 && !d.q.Force {
		return d.refuse(ctx, holders)
	}
	d.unreachable = append(d.unreachable, holders...)
	for i := range holders {
		d.out.Skipped = append(d.out.Skipped, holders[i].chain.Shard)
	}
	return nil
}

// forceUnreachable records nothing for a delete that their mirrored rows would stop.
func (d *prefixDeletion) forceUnreachable(ctx context.Context) error {
	if len(d.unreachable) == 0 {
		return nil
	}
	if err := d.refuse(ctx, d.unreachable); !errors.Is(err, ErrUnpublished) {
		return err
	}
	var chains []segment.Chain
	for _, h := range d.unreachable {
		chains = append(chains, h.chain)
	}
	d.started = true
	return d.streams.Force(ctx, stranded.Prefix(d.q.Prefix), d.q.Purge, chains...)
}

// deleteAt asks the owner of some chains, and returns those in which it deleted.
func (d *prefixDeletion) deleteAt(ctx context.Context, holders []holder) ([]segment.Chain, error) {
	owner := holders[0].owner
	if d.peers.silent(ctx, owner) {
		return nil, d.skip(ctx, holders...)
	}
	asking, stop := d.peers.whileOwner(ctx, holders[0].chain, owner)
	defer stop()
	got, err := d.peers.remote.DeletePrefix(asking, owner, d.caller, PrefixDelete{Prefix: d.q.Prefix, DryRun: d.q.DryRun, Purge: d.q.Purge, OwnedOnly: true})
	if failed, ok := errors.AsType[*UnreachableError](err); !ok || failed.Sent {
		d.started = true
	}
	if errors.Is(err, errors.ErrUnsupported) && d.q.DryRun {
		return nil, d.skip(ctx, holders...)
	}
	if errors.Is(err, errors.ErrUnsupported) { // an older writer can only publish its rows
		if _, err = d.peers.remote.Flush(asking, owner, d.caller); err == nil {
			return nil, nil
		}
	}
	if failed, ok := errors.AsType[*UnreachableError](err); ok && (!failed.Sent || d.q.Force) {
		return nil, d.skip(ctx, holders...)
	}
	if err != nil {
		return nil, err
	}
	d.out.Add(got.Deletion)
	missing := slices.DeleteFunc(holders, func(h holder) bool { return slices.Contains(got.Owned, h.chain) })
	if len(missing) > 0 && !d.q.Force { // it is handing them over, or has restarted on an empty disk
		return nil, errShardMoved
	}
	return got.Owned, d.skip(ctx, missing...)
}
