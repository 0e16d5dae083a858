package stranded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// RecordDeletes follows the deletion of up to catalog.MaxPage streams. Last is zero for one that the
// catalog does not have. It stores nothing for a stream whose trim already covers all stranded rows,
// because its shard has kept its owner since the last row. It makes at most four queries per shard.
func RecordDeletes(ctx context.Context, cat catalog.Catalog, deleted []catalog.Stream) error {
	if len(deleted) == 0 {
		return nil
	}
	owners, err := lookUpOwners(ctx, cat)
	if err != nil {
		return notRecorded(err)
	}
	var changes []catalog.StateChange
	for i := range deleted {
		s := &deleted[i]
		o, err := owners.of(ctx, s.Name)
		switch {
		case err != nil:
			return notRecorded(err)
		case !s.Last.Less(o.since) && o.Unpublished == 0:
		case len(deleted) == 1:
			return owners.record(ctx, s, o.Deletion)
		default:
			r := Record{Hash: Hash(s.Name), Version: catalog.AnyVersion}
			owners.add(&r, s, o.Deletion)
			changes = append(changes, r.Put())
		}
	}
	if len(changes) > 0 {
		_, err = cat.UpdateState(ctx, changes...)
	}
	return notRecorded(err)
}

// RecordUnknown follows the delete of a name that the catalog does not have. All rows of the stream
// may be on an outstanding disk.
func RecordUnknown(ctx context.Context, cat catalog.Catalog, name string) error {
	if disks, err := OutstandingDisks(ctx, cat); err != nil || !disks.Any() {
		return notRecorded(err)
	}
	return RecordDeletes(ctx, cat, []catalog.Stream{{Name: name}})
}

// record adds a deletion to a name's record.
func (l *ownerLookup) record(ctx context.Context, s *catalog.Stream, d Deletion) error {
	return updateRecord(ctx, l.cat, Name(s.Name), func(r *Record, _ bool) { l.add(r, s, d) })
}

func (l *ownerLookup) add(r *Record, s *catalog.Stream, d Deletion) {
	r.Deletion, r.Shard, r.Shards = r.Merge(d), 0, 0
	if s.Last == (segment.Pos{}) {
		r.Detach(s.Name, l.epochs)
	}
}

// updateRecord changes or creates the record of a name.
func updateRecord(ctx context.Context, state catalog.StateStore, name Target, change func(r *Record, exists bool)) error {
	return notRecorded(statetable.Update(ctx, state, string(name), func(r *Record, exists bool) (bool, error) {
		change(r, exists)
		return true, nil
	}))
}

func notRecorded(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the delete is not recorded, so unpublished rows could return; repeat the delete: %w", err)
}

// ownership is the present state of a shard.
type ownership struct {
	Deletion
	since  segment.Pos // a trim past this position covers all stranded rows
	closed bool
}

// ownerLookup reads each chain at most once.
type ownerLookup struct {
	cat    catalog.Catalog
	epochs []catalog.Topology
	now    time.Time
	chains map[segment.Chain]ownership
}

func lookUpOwners(ctx context.Context, cat catalog.Catalog) (l *ownerLookup, err error) {
	l = &ownerLookup{cat: cat, chains: map[segment.Chain]ownership{}}
	if l.epochs, err = cat.Topologies(ctx); err == nil {
		l.now, err = cat.Now(ctx)
	}
	return l, err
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
	if o.since.Seq > 0 { // a rebuild that finds slots missing cannot tell where the owner changed
		failovers, err := catalog.AllState(ctx, l.cat, statetable.Stranded+chain.String())
		if err != nil {
			return o, err
		}
		if len(failovers) > 0 {
			o.since = segment.Pos{Epoch: chain.Epoch + 1}
		}
	}
	if l.now.Before(row.LeaseEnd) {
		return o, nil
	}
	_, err = l.cat.GetState(ctx, key(statetable.Local, chain, row.Owner))
	if errors.Is(err, catalog.ErrNotFound) {
		return o, nil
	}
	o.Unpublished = row.NextSeq
	return o, err
}
