package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// A shard without local rows can still have mirrored ones. Reads return them, but the catalog's
// streams and refs lack them, and its next owner always publishes them. So no delete may pass
// them, not even a forced one. Everything in this file must follow another catalog call of the
// same request; see mirror.Source.Table.

// Mirrors reports whether mirroring is enabled, and so whether every writer marks its local rows.
func (b *Broker) Mirrors() bool {
	table := b.mirror.Table()
	return table != nil && table.Known() == mirrortable.Enabled
}

// mirroredEnd returns the token of a chain's last mirrored row, or zero.
func (b *Broker) mirroredEnd(ctx context.Context, c segment.Chain) (end segment.Token, _ error) {
	table := b.mirror.Table()
	if table == nil {
		return end, nil
	}
	extents, err := table.Extents(ctx, c)
	if err != nil {
		return end, fmt.Errorf("look up the mirrored rows of shard %d: %w", c.Shard, err)
	}
	for _, e := range extents {
		if e.Next > e.Base {
			end = segment.Token{Epoch: c.Epoch, Term: e.Term, Seq: e.Next - 1}
		}
	}
	return end, nil
}

// mayHaveMirrored reports whether a chain has mirrored rows, or that is unknown.
func (b *Broker) mayHaveMirrored(ctx context.Context, c segment.Chain) bool {
	end, err := b.mirroredEnd(ctx, c)
	return err != nil || end.Seq != 0
}

// mirroredChains returns the first extent of each chain that has mirrored rows, in order.
func (b *Broker) mirroredChains(ctx context.Context) ([]mirrortable.Extent, error) {
	table := b.mirror.Table()
	if table == nil {
		return nil, nil
	}
	status, err := table.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("look up mirrored rows: %w", err)
	}
	extents := slices.DeleteFunc(status.Extents, func(e mirrortable.Extent) bool { return e.Next == e.Base })
	return slices.CompactFunc(extents, func(a, b mirrortable.Extent) bool { return a.Chain == b.Chain }), nil
}

// ErrMirroredRows means that a request needs rows to be published that are only mirrored. It is the
// cause of an *UnreachableError, so a writer holds the request for a failover.
var ErrMirroredRows = errors.New("its writer or a failover must first publish them, even for a forced delete")

// Is matches ErrMirroredRows. Other causes stay hidden, because they describe another process.
func (e *UnreachableError) Is(target error) bool {
	return errors.Is(target, ErrMirroredRows) && errors.Is(e.Cause, target)
}

func awaitsPublishing(shard segment.Shard, of string) *UnreachableError {
	return &UnreachableError{Cause: fmt.Errorf("nothing was changed in shard %d, which has mirrored rows of %s; %w", shard, of, ErrMirroredRows)}
}

// CheckAbsorbed fails if a stream has mirrored rows.
func (b *Broker) CheckAbsorbed(ctx context.Context, stream string) error {
	table := b.mirror.Table()
	if table == nil {
		return nil
	}
	page, err := table.Read(ctx, mirrortable.Query{Stream: stream, Bytes: 1})
	if err != nil {
		return fmt.Errorf("nothing was changed: look up the mirrored rows of stream %q: %w", stream, err)
	}
	if len(page.Pieces) == 0 {
		return nil
	}
	refusal := awaitsPublishing(page.Pieces[0].Chain.Shard, fmt.Sprintf("stream %q", stream))
	refusal.Undelivered = true
	return refusal
}

// mirroredShards returns the shards that have mirrored rows of the prefix, except in chains that
// their owners cover.
func (d *prefixDeletion) mirroredShards(ctx context.Context, covered []segment.Chain) (shards []segment.Shard, _ error) {
	chains, err := d.mirroredChains(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range chains {
		if slices.Contains(covered, c.Chain) {
			continue
		}
		// Pieces list only the hashes of their streams.
		for row, err := range d.reader.ScanWithin(ctx, c.Chain, c.Base, coldload.Bounds{}) {
			if err != nil {
				return nil, fmt.Errorf("look for mirrored rows in shard %d: %w", c.Chain.Shard, err)
			}
			if row.Term != 0 && d.matches(row.Stream) {
				shards = append(shards, c.Chain.Shard)
				break
			}
		}
	}
	return shards, nil
}

func (d *prefixDeletion) matches(stream string) bool {
	startsWith := func(prefix string) bool { return strings.HasPrefix(stream, prefix) }
	return startsWith(d.q.Prefix) || slices.ContainsFunc(d.morePrefixes, startsWith)
}

// checkPrefixAbsorbed is CheckAbsorbed for all streams of the prefix.
func (d *prefixDeletion) checkPrefixAbsorbed(ctx context.Context, covered []segment.Chain) error {
	shards, err := d.mirroredShards(ctx, covered)
	if len(shards) == 0 {
		return err
	}
	if d.q.DryRun && d.role != RoleCommand { // a server lists the shards that it cannot count
		d.out.Skipped = append(d.out.Skipped, shards...)
		return nil
	}
	return d.awaitsPublishing(shards[0])
}

func (d *prefixDeletion) awaitsPublishing(shard segment.Shard) error {
	streams := fmt.Sprintf("streams with the prefix %q", d.q.Prefix)
	if len(d.morePrefixes) > 0 {
		streams += " or another that is deleted with it"
	}
	refusal := awaitsPublishing(shard, streams)
	refusal.Undelivered = true // see partlyDeleted
	return refusal
}

// partlyDeleted corrects a refusal that came after part of the work. Repeating the request would
// also delete the rows that were appended since.
func partlyDeleted(err error) error {
	if !errors.Is(err, ErrMirroredRows) {
		return err
	}
	cause := fmt.Errorf("some streams may have been deleted, but others remain because they have mirrored rows; %w", ErrMirroredRows)
	return &UnreachableError{Cause: cause, Sent: true}
}

// checkMirrorOwners fails if the prefix has mirrored rows whose owner does not respond. It runs
// before any peer deletes its streams, so that the client can retry until the failover.
func (d *prefixDeletion) checkMirrorOwners(ctx context.Context) error {
	if d.q.OwnedOnly || !d.Forwards() {
		return nil
	}
	mirrored, err := d.mirroredChains(ctx)
	if len(mirrored) == 0 {
		return err
	}
	holders, err := d.holders(ctx, nil)
	if err != nil {
		return err
	}
	var covered []segment.Chain
	responds := map[string]bool{}
	for _, h := range holders {
		if d.Owns(h.chain) {
			covered = append(covered, h.chain)
			continue
		}
		if h.state != heldByPeer {
			continue
		}
		if _, probed := responds[h.owner]; !probed {
			probing, cancel := context.WithTimeout(ctx, probeTime)
			responds[h.owner] = d.peers.remote.Responds(probing, h.owner)
			cancel()
		}
		if responds[h.owner] {
			covered = append(covered, h.chain)
		}
	}
	return d.checkPrefixAbsorbed(ctx, covered)
}

// refuse returns the error for holders that cannot be asked. It offers force only if that would succeed.
func (d *prefixDeletion) refuse(ctx context.Context, holders []holder) error {
	shards, err := d.mirroredShards(ctx, nil)
	if err != nil {
		return err
	}
	for _, h := range holders {
		if slices.Contains(shards, h.chain.Shard) {
			return d.awaitsPublishing(h.chain.Shard)
		}
	}
	return OfferForce(holders[0].refusal())
}

// CheckPrefixAbsorbed fails if a stream with the prefix has mirrored rows.
func (s *Session) CheckPrefixAbsorbed(ctx context.Context, prefix string) error {
	d := &prefixDeletion{Session: s, q: PrefixDelete{Prefix: prefix}}
	return d.checkPrefixAbsorbed(ctx, nil)
}
