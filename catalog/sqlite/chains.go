package sqlite

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

func (t *tx) Chain(c segment.Chain) (catalog.ChainRow, error) {
	row, err := first(t, column.Chain, "SELECT "+column.Chains+" FROM chain WHERE epoch = ? AND shard = ?", int64(c.Epoch), int64(c.Shard))
	if err != nil {
		return catalog.ChainRow{}, err
	}
	if row == nil {
		return catalog.ChainRow{}, fmt.Errorf("%w: chain %s; create its topology first", catalog.ErrNotFound, c)
	}
	return *row, nil
}

func (t *tx) Chains() ([]catalog.ChainRow, error) {
	return all(t, column.Chain, "SELECT "+column.Chains+" FROM chain ORDER BY epoch, shard")
}

func (t *tx) PutChain(r *catalog.ChainRow) error {
	if err := catalog.CheckCursors(r); err != nil {
		return err
	}
	consumers, err := column.Consumers(r.Consumers)
	if err != nil {
		return err
	}
	return t.exec(`UPDATE chain SET owner = ?, address = ?, term = ?, lease_end = ?, closed = ?, absorbed_end = ?, last_uuid = ?, last_term = ?, next_seq = ?,
 rewritten = ?, condemned = ?, condemned_at = ?, trimmed = ?, watermark_seq = ?, watermark_segment = ?, consumers = ?, transit_bytes = ?, transit_since = ?, trim_journal = ?
 WHERE epoch = ? AND shard = ?`,
		r.Owner[:], r.Address, r.Term, column.Nanos(r.LeaseEnd), r.Closed, r.AbsorbedEnd, r.LastUUID[:], r.LastTerm, r.NextSeq,
		r.Rewritten, r.Condemned, column.Nanos(r.CondemnedAt), r.Trimmed, r.WatermarkSeq, r.WatermarkSegment, consumers, r.TransitBytes, column.Nanos(r.TransitSince), r.TrimJournal,
		r.Epoch, r.Shard)
}

// Terms lists a chain's terms.
func (d *DB) Terms(ctx context.Context, c segment.Chain) (out []catalog.TermRow, err error) {
	err = d.read(ctx, "Terms", func(t *tx) error {
		return t.query("SELECT "+column.Terms+" FROM term WHERE epoch = ? AND shard = ? ORDER BY term", func(scan column.Scan) error {
			r, err := column.Term(scan)
			out = append(out, r)
			return err
		}, c.Epoch, c.Shard)
	})
	return out, err
}

func (t *tx) Term(c segment.Chain, term segment.Term) (*catalog.TermRow, error) {
	return first(t, column.Term, "SELECT "+column.Terms+" FROM term WHERE epoch = ? AND shard = ? AND term = ?", c.Epoch, c.Shard, term)
}

func (t *tx) BeginTerm(row *catalog.ChainRow) error {
	return t.exec("INSERT INTO term VALUES (?, ?, ?, ?, 0, 0, 0)", row.Epoch, row.Shard, row.Term, row.Owner[:])
}

func (t *tx) PutTerm(r *catalog.TermRow) error {
	return t.exec(`INSERT INTO term VALUES (?, ?, ?, ?, ?, ?, ?)
 ON CONFLICT (epoch, shard, term) DO UPDATE SET first = excluded.first, last = excluded.last, last_seq = excluded.last_seq`,
		r.Epoch, r.Shard, r.Term, r.Owner[:], r.First, r.Last, r.LastSeq)
}

// AbsorbMirrored has nothing to do, because SQLite has no mirror.
func (*tx) AbsorbMirrored(*catalog.Absorb, segment.Term) error { return nil }
