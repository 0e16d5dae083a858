package check

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// mirroredRow explains a row that the mirror has and the bucket lacks. It returns nil if the
// mirror has no such row.
func (x *Explainer) mirroredRow(ctx context.Context, f *RowFacts, q *RowQuestion) (*Explanation, error) {
	piece, row, err := x.findMirrored(ctx, q)
	if err != nil {
		return nil, fmt.Errorf("look up the mirrored rows of stream %q: %w", q.Stream, err)
	}
	if piece == nil {
		return nil, nil
	}
	f.Epoch, f.Seq, f.Term = piece.Chain.Epoch, row.Seq, piece.Term
	if f.Now, err = x.Catalog.Now(ctx); err != nil {
		return nil, err
	}
	if f.Chain, err = x.chainFact(ctx, piece.Chain); err != nil {
		return nil, err
	}
	e := &Explanation{Subject: fmt.Sprintf("stream %q, row %s", f.Stream, f.pos()), Kind: "row", Row: f}
	e.is(IsLive, "mirrored in the catalog, and not in the bucket yet")
	e.why("its copy in the catalog was read and verified, and is encrypted with %s", mirror.KeyObject(piece.Key))
	e.next("the current or next owner of shard %d uploads it at this position; see strandline mirror status", piece.Chain.Shard)
	f.transactions.amend(e, row.Txn)
	return e, nil
}

// findMirrored returns the piece that has the row, or nil. A word selects among the stream's mirrored rows.
func (x *Explainer) findMirrored(ctx context.Context, q *RowQuestion) (found *mirrortable.Piece, row segment.Row, _ error) {
	source := mirror.NewSource(x.Catalog, x.Classes)
	table := source.Table()
	if table == nil {
		return nil, row, nil
	}
	for query := (mirrortable.Query{Stream: q.Stream}); ; {
		page, err := table.Read(ctx, query)
		if err != nil {
			return nil, row, err
		}
		for i := range page.Pieces {
			p := &page.Pieces[i]
			query.After = []mirrortable.Cursor{p.Cursor()} // a stream's mirrored rows are in one chain
			if q.Word == "" && !q.mayBeIn(p) {
				continue
			}
			for b, err := range source.Decode(ctx, p, q.Stream) {
				switch {
				case err != nil:
					return nil, row, err
				case b.Hole.Rows > 0:
				case q.Word == FirstRow:
					return p, b.Rows[0].Clone(), nil
				case q.Word == LastRow:
					found, row = p, b.Rows[len(b.Rows)-1].Clone()
				case b.First <= q.Pos.Seq && q.Pos.Seq <= b.Last():
					return p, b.Rows[q.Pos.Seq-b.First].Clone(), nil
				}
			}
		}
		if !page.More {
			return found, row, nil
		}
	}
}

func (q *RowQuestion) mayBeIn(p *mirrortable.Piece) bool {
	return p.Chain.Epoch == q.Pos.Epoch && p.First <= q.Pos.Seq && q.Pos.Seq < p.Next && (q.Token == nil || q.Token.Term == p.Term)
}
