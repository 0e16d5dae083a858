package sqlite

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// TrimStreams implements catalog.Catalog in one transaction.
func (d *DB) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) (out []catalog.Stream, err error) {
	err = d.write(ctx, "TrimStreams", func(t *tx) error {
		if err := catalog.CheckOwners(ctx, column.CutNames(cuts), t.chain); err != nil {
			return err
		}
		if err := catalog.CheckCutConsumers(cuts, t.chain); err != nil {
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
	if err := t.streamsNamed(column.CutNames(cuts), stored); err != nil {
		return nil, err
	}
	rows, teardowns, err := column.ApplyCuts(cuts, stored)
	if err != nil {
		return nil, err
	}
	for _, s := range rows {
		if err := t.exec("UPDATE stream SET live_epoch = ?, live_seq = ?, deleted = ? WHERE id = ?",
			int64(s.LiveFrom.Epoch), int64(s.LiveFrom.Seq), s.Deleted, s.ID); err != nil {
			return nil, err
		}
	}
	return rows, t.armAll(catalog.DutyTeardown, teardowns, 0)
}
