package postgres

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// TrimStreams implements catalog.Catalog in one transaction. Like an absorb, it locks the
// streams in name order.
func (d *DB) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) (out []catalog.Stream, err error) {
	err = d.write(ctx, "TrimStreams", func(t *tx) error {
		if err := catalog.CheckOwners(ctx, column.CutNames(cuts), t.lockChain); err != nil {
			return err
		}
		if err := catalog.CheckCutConsumers(cuts, t.lockChain); err != nil {
			return err
		}
		out, err = t.applyCuts(cuts)
		return err
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func (t *tx) applyCuts(cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	stored := make(map[string]*catalog.Stream, len(cuts))
	err := t.query("SELECT "+column.Streams+" FROM stream s WHERE s.name = ANY($1::bytea[]) ORDER BY s.name FOR UPDATE", func(scan column.Scan) error {
		s, err := scanStream(scan)
		stored[s.Name] = &s
		return err
	}, bytesOf(column.CutNames(cuts)))
	if err != nil {
		return nil, err
	}
	rows, teardowns, err := column.ApplyCuts(cuts, stored)
	if err != nil {
		return nil, err
	}
	n := len(rows)
	ids, epochs, seqs, deleted := make([]int64, n), make([]int64, n), make([]int64, n), make([]bool, n)
	for i, s := range rows {
		ids[i], epochs[i], seqs[i], deleted[i] = s.ID, int64(s.LiveFrom.Epoch), int64(s.LiveFrom.Seq), s.Deleted
	}
	t.exec(`UPDATE stream s SET live_epoch = n.epoch, live_seq = n.seq, deleted = n.deleted
 FROM unnest($1::int8[], $2::int8[], $3::int8[], $4::bool[]) n(id, epoch, seq, deleted) WHERE s.id = n.id`, ids, epochs, seqs, deleted)
	t.armAll(catalog.DutyTeardown, teardowns, 0)
	return rows, nil
}
