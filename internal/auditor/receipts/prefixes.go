package receipts

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// A receipt with Work.Prefixes also covers the rows that were erased, deleted or expired in those
// streams before its request. Deletes only advance, so a later listing of the streams includes them all.
//
// It also includes later deletes, which must not delay the receipt without end. So an auditor lists
// the streams once and remembers them. If it has to list them again while the receipt waits for old
// objects, and finds more, it stores that list in the receipt.

// prefixTargets is one listing. Several receipts can share it, so it never changes.
type prefixTargets struct {
	targets []erasure.Target
	hash    uint64
}

// prefixListings share the queries of one round.
type prefixListings struct {
	streams []catalog.Stream
	erased  map[erasure.Tag]bool // nil until both are read
	found   map[string]*prefixTargets
}

// addPrefixTargets applies Work.Prefixes.
func (r *receiptRound) addPrefixTargets(ctx context.Context, c *receiptCheck) (err error) {
	if len(c.work.Prefixes) == 0 {
		return nil
	}
	listing, remembered := c.memory.prefixes, c.memory.prefixes != nil
	if !remembered {
		if listing, err = r.listPrefixes(ctx, &c.work); err != nil {
			return err
		}
	}
	c.memory.prefixes = listing
	if c.Overdue(r.now) || c.Accepted { // such receipts can be many, and stay for long
		c.memory.prefixes = nil
	}
	for _, t := range listing.targets {
		if _, listed := c.targets[t.Stream]; !listed {
			c.targets[t.Stream] = t
		}
	}
	if c.Listing == 0 {
		c.Listing = listing.hash
	}
	waitsForObjects := slices.ContainsFunc(c.Reasons, func(r erasure.Reason) bool { return r.Code == reasonCopy })
	late := !c.Rewritten.IsZero() && r.now.Sub(c.Rewritten) > r.readGrace()
	if !remembered && listing.hash != c.Listing && waitsForObjects && late {
		c.listedTargets = c.ReplacePrefixes(&c.work, listing.targets)
	}
	return nil
}

func (r *receiptRound) listPrefixes(ctx context.Context, w *erasure.Work) (*prefixTargets, error) {
	mayHaveExpired := len(w.Expired) > 0
	l, key := &r.listings, fmt.Sprint(w.Prefixes, mayHaveExpired)
	if l.found[key] != nil {
		return l.found[key], nil
	}
	if err := r.readListings(ctx); err != nil {
		return nil, err
	}
	found, ends := new(prefixTargets), []byte{}
	for i := range l.streams {
		s := &l.streams[i]
		if !slices.ContainsFunc(w.Prefixes, func(p erasure.Prefix) bool { return p.Has(s.Name) }) {
			continue
		}
		t := erasure.Target{Stream: erasure.TagOf(s.Name), Before: s.LiveFrom}
		hasDeleted := t.Before != segment.Pos{}
		if hasDeleted {
			ends = binary.AppendUvarint(binary.AppendUvarint(ends, uint64(t.Stream)), uint64(t.Before.Seq))
		}
		if hasDeleted || mayHaveExpired || l.erased[t.Stream] {
			found.targets = append(found.targets, t)
		}
	}
	found.hash, l.found[key] = max(xxhash.Sum64(ends), 1), found
	return found, nil
}

// readListings follows the reading of a page of receipts, so it is never older than their requests.
func (r *receiptRound) readListings(ctx context.Context) error {
	if r.listings.erased != nil {
		return nil
	}
	streams, err := erasure.FindTagged(ctx, r.Catalog, func(erasure.Tag) bool { return true })
	if err != nil {
		return err
	}
	chains, err := r.Catalog.Chains(ctx)
	if err != nil {
		return err
	}
	erased := map[erasure.Tag]bool{}
	for i := range chains {
		entries, err := erasure.Entries(ctx, r.Catalog, chains[i].Chain)
		if err != nil {
			return err
		}
		for _, e := range entries {
			erased[e.Stream] = true
		}
	}
	r.listings = prefixListings{streams, erased, map[string]*prefixTargets{}}
	return nil
}
