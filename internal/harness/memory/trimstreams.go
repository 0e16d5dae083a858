package memory

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// TrimStreams implements catalog.Catalog in one transaction.
func (c *Catalog) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) (out []catalog.Stream, err error) {
	err = c.write(ctx, "TrimStreams", func(t *tx) error {
		if err := catalog.CheckOwners(ctx, column.CutNames(cuts), t.row); err != nil {
			return err
		}
		if err := catalog.CheckCutConsumers(cuts, t.row); err != nil && !t.skip[Consumer] {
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
	for _, cut := range cuts {
		if s, ok := t.streamName.get(cut.Name); ok {
			stored[cut.Name] = &s.Stream
		}
	}
	rows, teardowns, err := column.ApplyCuts(cuts, stored)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		have, _ := t.streamName.get(row.Name)
		s := *have
		s.Stream = row
		t.putStream(&s)
	}
	t.armAll(catalog.DutyTeardown, teardowns, 0)
	return rows, nil
}
