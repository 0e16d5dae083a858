package chainread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/recovery/storedend"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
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

	// Err is why the catalog did not show whether there are local rows.
	Err error
	// Unconfirmed is why the bucket may have acknowledged rows that the catalog lacks; see Reader.ConfirmEnd.
	Unconfirmed error
}

// Complete reports whether a read includes every row that was acknowledged before it began.
func (o Origin) Complete() bool { return o.Term != 0 || o.Published || o.NoLocalRows || o.Relayed }

// TermIn returns the term of the rows of an epoch, or 0.
func (o Origin) TermIn(e segment.Epoch) segment.Term {
	if e == o.Chain.Epoch {
		return o.Term
	}
	return 0
}

// NeedsNoOwner decides whether a read is complete: this process has all rows that it should return.
// The origin must have been looked up before the rows were read.
func (r *Reader) NeedsNoOwner(o Origin) bool { return o.Complete() || r.Indexed }

// endCheck is how much of a chain an origin has to cover.
type endCheck struct {
	stream string      // empty for all
	to     segment.Pos // zero is no bound
	skip   bool        // the end is not confirmed in the bucket
}

// StreamOrigin returns the origin that a read of a stream would have now.
func (v *View) StreamOrigin(ctx context.Context, stream string) Origin {
	return v.streamOrigin(ctx, endCheck{stream: stream})
}

// ChainOrigin is StreamOrigin for a chain.
func (r *Reader) ChainOrigin(ctx context.Context, c segment.Chain) Origin {
	o, _ := r.chainOrigin(ctx, c, endCheck{})
	return o
}

// RecordedOrigin is ChainOrigin without a request to the bucket. It suits a follow, a route or a header,
// but does not show that a read is complete.
func (r *Reader) RecordedOrigin(ctx context.Context, c segment.Chain) Origin {
	o, _ := r.chainOrigin(ctx, c, endCheck{skip: true})
	return o
}

// RecordedStreamOrigin is RecordedOrigin for a stream.
func (v *View) RecordedStreamOrigin(ctx context.Context, stream string) Origin {
	return v.streamOrigin(ctx, endCheck{stream: stream, skip: true})
}

// locate returns the origin of a query's rows.
func (v *View) locate(ctx context.Context, q *Query) Origin {
	check := endCheck{stream: q.Stream, to: q.To, skip: q.EndConfirmed || q.Published} // see confirmPublished
	if q.Stream != "" {
		return v.streamOrigin(ctx, check)
	}
	o, _ := v.chainOrigin(ctx, q.Chain, check)
	return o
}

// ServedElsewhere returns a *localtier.NotOwnerError if another process has a lease on the stream's
// shard and an address.
func (v *View) ServedElsewhere(ctx context.Context, stream string) error {
	n, err := v.ShardsIn(ctx, v.Epoch)
	if err != nil || n == 0 {
		return err
	}
	c := segment.Chain{Epoch: v.Epoch, Shard: segment.ShardOf(stream, n)}
	row, err := v.Catalog.Chain(ctx, c)
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return nil
	case err != nil:
		return err
	case row.Closed || row.Address == "" || row.LeaseEnd.Before(time.Now()):
		return nil
	}
	return &localtier.NotOwnerError{Stream: stream, Shard: c.Shard, Owner: row.Address}
}

// streamOrigin looks beyond the session's epoch if that has no writer: during a reshard, and until
// this process notices one, the stream's unpublished rows are in another.
func (v *View) streamOrigin(ctx context.Context, check endCheck) Origin {
	o, active := v.chainOrigin(ctx, v.ChainOf(check.stream), check)
	if active || !o.Published {
		return o
	}
	tops, err := v.Catalog.Topologies(ctx)
	o.Published, o.Err = err == nil, err
	for i := range tops {
		if t := &tops[i]; t.Epoch != v.Epoch && t.State != catalog.TopologyClosed {
			other, _ := v.chainOrigin(ctx, segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(check.stream, t.Shards)}, check)
			if !other.Published {
				other.Term = 0 // this session cannot read the log of another epoch
				return other
			}
		}
	}
	return o
}

// chainOrigin returns the origin of a chain's rows. active means that the chain has had a writer and
// is not closed. If the catalog fails, rows may be missing.
func (r *Reader) chainOrigin(ctx context.Context, c segment.Chain, check endCheck) (_ Origin, active bool) {
	if log := r.LogOf(c); log.Serves(ctx) { // a stopped log may have a successor
		return Origin{Chain: c, Term: log.Term}, true
	}
	row, err := r.Catalog.Chain(ctx, c)
	if err != nil {
		return Origin{Chain: c, Err: err}, false
	}
	row.Chain = c
	o := r.recordedOriginOf(ctx, &row)
	switch {
	case storedend.EndsBeforeSlots(check.to, &row):
		o.Published = true
	case o.Complete() && !check.skip:
		o.noteEnd(r.ConfirmEnd(ctx, &row, check.stream))
	}
	return o, row.Term > 0 && !row.Closed
}

// OriginsOf is ChainOrigin for chains that this process does not serve.
func (r *Reader) OriginsOf(ctx context.Context, rows []catalog.ChainRow) []Origin {
	origins := make([]Origin, len(rows))
	needEnd := slices.Clone(rows)
	for i := range rows {
		if origins[i] = r.recordedOriginOf(ctx, &rows[i]); !origins[i].Complete() {
			needEnd[i] = catalog.ChainRow{} // its owner is needed anyway
		}
	}
	for i, err := range r.ConfirmEnds(ctx, needEnd, nil) {
		origins[i].noteEnd(err)
	}
	return origins
}

// ChainOrigins is OriginsOf for a caller that has not read the chains' rows.
func (r *Reader) ChainOrigins(ctx context.Context, chains []segment.Chain) map[segment.Chain]Origin {
	origins := map[segment.Chain]Origin{}
	if len(chains) == 0 {
		return origins
	}
	rows, err := r.Catalog.Chains(ctx)
	for _, c := range chains {
		origins[c] = Origin{Chain: c, Err: cmp.Or(err, catalog.ErrNotFound)}
	}
	rows = slices.DeleteFunc(rows, func(row catalog.ChainRow) bool { return !slices.Contains(chains, row.Chain) })
	for _, o := range r.OriginsOf(ctx, rows) {
		origins[o.Chain] = o
	}
	return origins
}

// noteEnd takes the result of ConfirmEnd. After a failure the read needs the owner, as for local rows.
func (o *Origin) noteEnd(err error) {
	if err != nil {
		o.Unconfirmed, o.Published, o.NoLocalRows = err, false, false
	}
}

func (r *Reader) recordedOriginOf(ctx context.Context, row *catalog.ChainRow) Origin {
	if row.Closed {
		return Origin{Chain: row.Chain, Published: true, Indexed: r.Indexed}
	}
	o := Origin{Chain: row.Chain, Owner: row.Address, Leased: time.Now().Before(row.LeaseEnd), Indexed: r.Indexed}
	local, err := r.mayHaveLocalRows(ctx, row, o.Leased)
	if o.Err = err; err == nil && !local {
		o.Published, o.NoLocalRows = !o.Leased, o.Leased
	}
	return o
}

// mayHaveLocalRows reports whether a chain's owner may have acknowledged rows that only its disk has.
// A writer stores its mark before the first such row, and an automatic one also changes its claim,
// except for Kafka's acks=1.
func (r *Reader) mayHaveLocalRows(ctx context.Context, row *catalog.ChainRow, leased bool) (bool, error) {
	if row.Owner == (segment.UUID{}) {
		return false, nil
	}
	mark := stranded.Holder{Epoch: row.Epoch, Shard: row.Shard, Writer: row.Owner}.Mark()
	switch _, err := r.Catalog.GetState(ctx, mark.Key); {
	case err == nil:
		return true, nil
	case !errors.Is(err, catalog.ErrNotFound):
		return false, fmt.Errorf("look up the local rows of shard %d: %w", row.Shard, err)
	case !r.Catalog.HasStateTable(): // the catalog is older than marks
		return leased, nil
	}
	shard, err := r.WithClaim(ctx, row)
	return shard.Current() && shard.Claim.Local, err
}

// LeftNoRows reports whether the catalog has every row that a chain's last owner acknowledged, published or mirrored.
func (r *Reader) LeftNoRows(ctx context.Context, row *catalog.ChainRow) bool {
	return r.leftNoLocalRows(ctx, row) && r.ConfirmEnd(ctx, row, "") == nil
}

func (r *Reader) leftNoLocalRows(ctx context.Context, row *catalog.ChainRow) bool {
	shard, err := r.WithClaim(ctx, row)
	if err != nil || shard.Published() || shard.Current() {
		return err == nil && shard.Published()
	}
	// A static writer has no claim. It keeps a mark while it may have such rows.
	mark := stranded.Holder{Epoch: row.Epoch, Shard: row.Shard, Writer: row.Owner}.Mark()
	_, err = r.Catalog.GetState(ctx, mark.Key)
	return errors.Is(err, catalog.ErrNotFound) && r.Catalog.HasStateTable()
}

// WithClaim adds the claim of an automatic writer, if there is one, to a chain's row.
func (r *Reader) WithClaim(ctx context.Context, row *catalog.ChainRow) (assign.Shard, error) {
	record, err := r.Catalog.GetState(ctx, assign.ClaimKey(row.Chain))
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return assign.Shard{}, fmt.Errorf("look up the owner of shard %d: %w", row.Shard, err)
	}
	return assign.Shard{Row: *row, Claim: assign.ClaimOf(record)}, nil
}
