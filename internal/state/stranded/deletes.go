package stranded

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/segment"
)

// Deletion orders a stream's deletion against stranded rows. Positions cannot do that if the
// stream has no row after the failover: it then looks the same as one deleted before those rows
// were written. The zero Deletion covers nothing.
type Deletion struct {
	// Epoch and Term are those of the stream's shard at the deletion.
	Epoch segment.Epoch `json:"epoch"`
	Term  segment.Term  `json:"term"`
	// Unpublished is the shard's first unpublished seq, if that term's lease had expired.
	Unpublished segment.Seq `json:"unpublished,omitempty"`
}

// Covers reports whether the deletion came after the rows of a term that were stranded from fork on.
func (d Deletion) Covers(fork segment.Pos, term segment.Term) bool {
	if fork.Epoch != d.Epoch {
		return fork.Epoch < d.Epoch
	}
	return term < d.Term || term == d.Term && fork.Seq <= d.Unpublished
}

// After orders two deletions in one chain. The later one covers all that the other does.
func (d Deletion) After(o Deletion) bool {
	return cmp.Or(cmp.Compare(d.Epoch, o.Epoch), cmp.Compare(d.Term, o.Term), cmp.Compare(d.Unpublished, o.Unpublished)) > 0
}

// deletionKey does not retain the stream's name.
func deletionKey(stream string) string {
	sum := sha256.Sum256([]byte(stream))
	return statetable.Deleted + hex.EncodeToString(sum[:16])
}

// DeletionOf returns the last recorded deletion of a stream, or zero.
func DeletionOf(ctx context.Context, state catalog.StateStore, stream string) (d Deletion, _ error) {
	record, err := state.GetState(ctx, deletionKey(stream))
	if errors.Is(err, catalog.ErrNotFound) {
		return d, nil
	}
	if err != nil {
		return d, err
	}
	if err := json.Unmarshal(record.Value, &d); err != nil {
		return d, unreadable(record.Key, err)
	}
	return d, nil
}

// EachDeletion visits the recorded deletions of some streams, each with the change that removes it.
func EachDeletion(ctx context.Context, state catalog.StateStore, streams []string, visit func(stream string, d Deletion, remove catalog.StateChange)) error {
	names := make(map[string]string, len(streams))
	for _, name := range streams {
		names[deletionKey(name)] = name
	}
	for after, more := "", true; more; {
		page, err := state.ListState(ctx, statetable.Deleted, after, 0)
		if err != nil {
			return err
		}
		for _, r := range page.Records {
			after = r.Key
			name, wanted := names[r.Key]
			if !wanted {
				continue
			}
			var d Deletion
			if err := json.Unmarshal(r.Value, &d); err != nil {
				return unreadable(r.Key, err)
			}
			visit(name, d, catalog.StateChange{Key: r.Key, Expect: r.Version, Delete: true})
		}
		more = page.More
	}
	return nil
}

// RecordDeletes follows the deletion of up to catalog.MaxPage streams. It stores a Deletion only
// for those whose shard has changed or lost its owner since their last row.
func RecordDeletes(ctx context.Context, cat catalog.Catalog, deleted []catalog.Stream) error {
	if len(deleted) == 0 {
		return nil
	}
	changes, err := deletionsOf(ctx, cat, deleted)
	if err == nil && len(changes) > 0 {
		_, err = statetable.Writable(cat).UpdateState(ctx, changes...)
	}
	if err != nil && !errors.Is(err, catalog.ErrNoState) {
		return fmt.Errorf("the rows are deleted, but salvage could still restore unpublished ones; repeat the delete: %w", err)
	}
	return nil
}

func deletionsOf(ctx context.Context, cat catalog.Catalog, deleted []catalog.Stream) (changes []catalog.StateChange, err error) {
	owners := ownerLookup{cat: cat, chains: map[segment.Chain]ownership{}}
	if owners.epochs, err = cat.Topologies(ctx); err != nil {
		return nil, err
	}
	if owners.now, err = cat.Now(ctx); err != nil {
		return nil, err
	}
	for _, s := range deleted {
		o, err := owners.of(ctx, s.Name)
		if err != nil {
			return nil, err
		}
		if !s.Last.Less(o.since) && o.Unpublished == 0 {
			continue
		}
		value, _ := json.Marshal(o.Deletion) // no field can fail to encode
		changes = append(changes, catalog.StateChange{Key: deletionKey(s.Name), Value: value, Expect: catalog.AnyVersion})
	}
	return changes, nil
}

// ownership is the present state of a shard.
type ownership struct {
	Deletion
	since  segment.Pos // the first position after the last change of owner
	closed bool
}

// ownerLookup reads each chain at most once.
type ownerLookup struct {
	cat    catalog.Catalog
	epochs []catalog.Topology
	now    time.Time
	chains map[segment.Chain]ownership
}

// of returns the state of the stream's oldest chain that is not closed.
func (l *ownerLookup) of(ctx context.Context, stream string) (o ownership, err error) {
	var next segment.Epoch
	for i := range l.epochs {
		t := &l.epochs[i]
		if next = t.Epoch + 1; t.State == catalog.TopologyClosed {
			continue
		}
		chain := segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(stream, t.Shards)}
		if _, read := l.chains[chain]; !read {
			if l.chains[chain], err = l.read(ctx, chain); err != nil {
				return o, err
			}
		}
		if o = l.chains[chain]; !o.closed {
			return o, nil
		}
	}
	return ownership{Deletion: Deletion{Epoch: next}, since: segment.Pos{Epoch: next}}, nil
}

func (l *ownerLookup) read(ctx context.Context, chain segment.Chain) (ownership, error) {
	row, err := l.cat.Chain(ctx, chain)
	if err != nil || row.Closed {
		return ownership{closed: true}, err
	}
	o := ownership{Deletion: Deletion{Epoch: chain.Epoch, Term: row.Term}, since: segment.Pos{Epoch: chain.Epoch}}
	terms, err := l.cat.Terms(ctx, chain)
	if err != nil {
		return o, err
	}
	for i, t := range slices.Backward(terms) {
		if t.Owner != row.Owner {
			for _, earlier := range terms[:i+1] {
				o.since.Seq = max(o.since.Seq, earlier.LastSeq+1)
			}
			break
		}
	}
	if l.now.Before(row.LeaseEnd) {
		return o, nil
	}
	_, err = statetable.Of(l.cat).GetState(ctx, key(statetable.Local, chain, row.Owner))
	if errors.Is(err, catalog.ErrNotFound) {
		return o, nil
	}
	o.Unpublished = row.NextSeq
	return o, err
}
