package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// Origin describes where rows come from.
type Origin struct {
	Chain segment.Chain
	// Term is the owner's term if its unpublished rows are included, and otherwise 0.
	Term segment.Term
	// Owner is the address of the chain's last owner, if that is another process. Leased means
	// that its lease has not ended.
	Owner  string
	Leased bool
	// Published means that no owner needs to be asked: the bucket and the mirror are known to have
	// every acknowledged row that was requested.
	Published bool
	// NoLocalRows means the same of a chain whose owner has a lease, and may take local rows later.
	NoLocalRows bool
	// Relayed means that the read gets the remaining rows from the owner, or fails.
	Relayed bool
	// Indexed means that the read shows a snapshot, so a position beyond its end may exist.
	Indexed bool

	err error // why the catalog did not show whether there are local rows
}

// Complete reports whether a read includes every row that was acknowledged before it began.
func (o Origin) Complete() bool { return o.Term != 0 || o.Published || o.NoLocalRows || o.Relayed }

func (o Origin) termIn(e segment.Epoch) segment.Term {
	if e == o.Chain.Epoch {
		return o.Term
	}
	return 0
}

// Origin returns the origin that a read of a stream would have now.
func (s *Session) Origin(ctx context.Context, stream string) Origin {
	return s.streamOrigin(ctx, stream, segment.Pos{})
}

// ShardOrigin is Origin for a shard.
func (s *Session) ShardOrigin(ctx context.Context, ref ShardRef) Origin {
	o, _ := s.chainOrigin(ctx, s.Chain(ref), segment.Pos{})
	return o
}

// Incomplete returns the origins of all chains whose rows this process may be unable to list,
// now or later. A listing does not read the mirror.
func (s *Session) Incomplete(ctx context.Context) (out []Origin, _ error) {
	rows, err := s.catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	mirrored, err := s.mirroredChains(ctx)
	for i := range rows {
		o := s.originOf(ctx, &rows[i])
		if slices.ContainsFunc(mirrored, func(e mirrortable.Extent) bool { return e.Chain == o.Chain }) {
			o.Published = false
		}
		if !s.serves(ctx, o.Chain) && !o.Published {
			out = append(out, o)
		}
	}
	return out, err
}

// streamOrigin looks beyond the session's epoch if that has no writer: during a reshard, and until
// this process notices one, the stream's unpublished rows are in another.
func (e *epoch) streamOrigin(ctx context.Context, stream string, to segment.Pos) Origin {
	o, active := e.chainOrigin(ctx, e.ChainOf(stream), to)
	if active || !o.Published {
		return o
	}
	tops, err := e.catalog.Topologies(ctx)
	o.Published, o.err = err == nil, err
	for i := range tops {
		if t := &tops[i]; t.Epoch != e.number && t.State != catalog.TopologyClosed {
			other, _ := e.chainOrigin(ctx, segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(stream, t.Shards)}, to)
			if !other.Published {
				other.Term = 0 // this session cannot read the log of another epoch
				return other
			}
		}
	}
	return o
}

// chainOrigin returns the origin of a chain's rows up to a position; zero is no bound. active means
// that the chain has had a writer and is not closed. If the catalog fails, rows may be missing.
func (b *Broker) chainOrigin(ctx context.Context, c segment.Chain, to segment.Pos) (_ Origin, active bool) {
	if log := b.LogOf(c); log.Exists() && b.serves(ctx, c) { // a stopped log may have a successor
		return Origin{Chain: c, Term: log.term}, true
	}
	row, err := b.catalog.Chain(ctx, c)
	if err != nil {
		return Origin{Chain: c, err: err}, false
	}
	row.Chain = c
	o := b.originOf(ctx, &row)
	o.Published = o.Published || to != (segment.Pos{}) && to.Less(segment.Pos{Epoch: c.Epoch, Seq: row.NextSeq})
	return o, row.Term > 0 && !row.Closed
}

func (b *Broker) originOf(ctx context.Context, row *catalog.ChainRow) Origin {
	if row.Closed {
		return Origin{Chain: row.Chain, Published: true, Indexed: b.indexed}
	}
	o := Origin{Chain: row.Chain, Owner: row.Address, Leased: time.Now().Before(row.LeaseEnd), Indexed: b.indexed}
	local, err := b.mayHaveLocalRows(ctx, row, o.Leased)
	if o.err = err; err == nil && !local {
		o.Published, o.NoLocalRows = !o.Leased, o.Leased
	}
	return o
}

// mayHaveLocalRows reports whether a chain's owner may have acknowledged rows that only its disk has.
// A writer stores its mark before the first such row, and an automatic one also changes its claim,
// except for Kafka's acks=1.
func (b *Broker) mayHaveLocalRows(ctx context.Context, row *catalog.ChainRow, leased bool) (bool, error) {
	if row.Owner == (segment.UUID{}) {
		return false, nil
	}
	mark := stranded.Holder{Epoch: row.Epoch, Shard: row.Shard, Writer: row.Owner}.Mark()
	switch _, err := b.catalog.GetState(ctx, mark.Key); {
	case err == nil:
		return true, nil
	case !errors.Is(err, catalog.ErrNotFound):
		return false, fmt.Errorf("look up the local rows of shard %d: %w", row.Shard, err)
	case !b.catalog.HasStateTable(): // the catalog is older than marks
		return leased, nil
	}
	shard, err := b.withClaim(ctx, row)
	return shard.Current() && shard.Claim.Local, err
}

// leftNoRows reports whether a chain's last owner published or mirrored every row that it acknowledged.
func (b *Broker) leftNoRows(ctx context.Context, row *catalog.ChainRow) bool {
	shard, err := b.withClaim(ctx, row)
	if err != nil || shard.Published() || shard.Current() {
		return err == nil && shard.Published()
	}
	// A static writer has no claim. It keeps a mark while it may have such rows.
	mark := stranded.Holder{Epoch: row.Epoch, Shard: row.Shard, Writer: row.Owner}.Mark()
	_, err = b.catalog.GetState(ctx, mark.Key)
	return errors.Is(err, catalog.ErrNotFound) && b.catalog.HasStateTable()
}

// withClaim adds the claim of an automatic writer, if there is one, to a chain's row.
func (b *Broker) withClaim(ctx context.Context, row *catalog.ChainRow) (assign.Shard, error) {
	record, err := b.catalog.GetState(ctx, assign.ClaimKey(row.Chain))
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return assign.Shard{}, fmt.Errorf("look up the owner of shard %d: %w", row.Shard, err)
	}
	return assign.Shard{Row: *row, Claim: assign.ClaimOf(record)}, nil
}
