package broker

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/strandline/strandline/segment"
)

// deleteAtPeers returns the chains whose owners deleted their streams. It starts only if every owner
// seems reachable, so that a client can usually retry a refusal.
func (d *prefixDeletion) deleteAtPeers(ctx context.Context) (delegated []segment.Chain, _ error) {
	holders, err := d.holders(ctx, nil)
	if err != nil {
		return nil, err
	}
	holders = slices.DeleteFunc(holders, func(h holder) bool { return d.serves(ctx, h.chain) || d.leavingEpoch(h) })
	if i := slices.IndexFunc(holders, d.mayAsk); i >= 0 && !d.Forwards() {
		return nil, holders[i].referral("")
	}
	peers := d.peersOf(holders)
	if len(peers) > 1 && !d.q.Force { // a missed probe is too little reason to take a shard
		d.probe(ctx, peers)
	}
	if err := d.checkReachable(holders); err != nil {
		return nil, err
	}
	for _, owned := range peers {
		covered, err := d.deleteAt(ctx, owned)
		if err != nil {
			return nil, err
		}
		if err := d.checkReachable(owned); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(owned, func(h holder) bool { return !slices.Contains(covered, h.chain) }) {
			return nil, errShardMoved // it is handing them over, or has restarted on an empty disk
		}
		delegated = append(delegated, covered...)
	}
	return delegated, nil
}

// peersOf groups the holders that this process can ask by their address.
func (d *prefixDeletion) peersOf(holders []holder) (peers [][]holder) {
	byOwner := map[string][]holder{}
	for _, h := range holders {
		if d.mayAsk(h) && d.Forwards() {
			byOwner[h.owner] = append(byOwner[h.owner], h)
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(byOwner)) {
		peers = append(peers, byOwner[owner])
	}
	return peers
}

func (d *prefixDeletion) probe(ctx context.Context, peers [][]holder) {
	for _, owned := range peers {
		probing, cancel := context.WithTimeout(ctx, d.Delays().ForCatalog(probeTime))
		if owner := owned[0].owner; !d.peers.remote.Responds(probing, owner) {
			d.NoteUnreachable(owner, errOwnerSilent)
		}
		cancel()
	}
}

func (d *prefixDeletion) checkReachable(holders []holder) error {
	if unreachable := slices.DeleteFunc(slices.Clone(holders), d.mayAsk); len(unreachable) > 0 {
		return outOfReach(unreachable)
	}
	return nil
}

// deleteAt asks the owner of some chains, and returns those in which it deleted. If the owner cannot
// be reached, it notes that and returns none.
func (d *prefixDeletion) deleteAt(ctx context.Context, owned []holder) ([]segment.Chain, error) {
	owner := owned[0].owner
	if d.peers.silent(ctx, owner) {
		d.NoteUnreachable(owner, errOwnerSilent)
		return nil, nil
	}
	asking, stop := d.peers.whileOwner(ctx, owned[0].chain, owner)
	defer stop()
	var got PrefixDeleted
	err := d.peers.sendDelete(asking, owner, func(ctx context.Context, owner string) (err error) {
		got, err = d.peers.remote.DeletePrefix(ctx, owner, d.caller, PrefixDelete{Prefix: d.q.Prefix, DryRun: d.q.DryRun, Purge: d.q.Purge, OwnedOnly: true})
		return err
	})
	failed, unreachable := errors.AsType[*UnreachableError](err)
	neverSent := unreachable && !failed.Sent
	if !neverSent {
		d.started = true
	}
	unansweredDryRun := unreachable && d.q.DryRun
	if neverSent || unansweredDryRun {
		d.NoteUnreachable(owner, failed.Cause)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	d.out.Add(got.Deletion)
	return got.Owned, nil
}
