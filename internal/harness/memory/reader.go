package memory

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/serial"
)

// Streams pages by name.
func (c *Catalog) Streams(ctx context.Context, after string, limit int) (out []catalog.Stream, err error) {
	err = c.read(ctx, "Streams", func(t *tx) error {
		for name, s := range t.streamName.from(after) {
			if name == after {
				continue
			}
			if len(out) == catalog.PageSize(limit) {
				break
			}
			out = append(out, s.Stream)
		}
		return nil
	})
	return out, err
}

// Plan lists the refs that serve a span of a stream.
func (c *Catalog) Plan(ctx context.Context, r catalog.PlanRequest) (p catalog.Plan, err error) {
	err = c.read(ctx, "Plan", func(t *tx) (err error) {
		p, err = serial.Plan(t, r)
		return err
	})
	return p, err
}
