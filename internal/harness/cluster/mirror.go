//go:build unix

package cluster

import (
	"context"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// mirrorFaults destroy the only copy of unpublished rows besides the mirror.
func (c *chaos) mirrorFaults() []fault {
	return []fault{
		{"lose mirrored rows", 3, func() { c.loseMirroredRows(func() {}) }},
		{"promote the standby", 2, c.promote},
		{"lose a disk, promote", 2, func() { c.loseMirroredRows(c.promote) }},
	}
}

func (c *chaos) loseMirroredRows(meanwhile func()) {
	w := c.writerWithMirroredRows()
	c.must(w.kill())
	c.add("mirrored rows on lost disks", c.mirroredRowsOf(w))
	meanwhile()
	c.loseDisk(w, "")
}

func (c *chaos) writerWithMirroredRows() (w *member) {
	c.until("a writer has mirrored rows", func() (bool, error) {
		up := running(c.writers)
		w = up[c.rng.IntN(len(up))]
		return c.mirroredRowsOf(w) > 0, nil
	})
	c.event("  %s", w.name)
	return w
}

// mirroredRowsOf counts the unpublished rows that the catalog holds for a writer's shards.
func (r *run) mirroredRowsOf(w *member) (rows int) {
	extents := r.mirrorStatus().Extents
	for _, chain := range retry(r, "read the chains", r.catalog.Chains) {
		for _, e := range extents {
			if e.Chain == chain.Chain && chain.Address == w.url() {
				rows += int(e.Next - e.Base)
			}
		}
	}
	return rows
}

func (r *run) mirrorStatus() mirrortable.Status {
	return retry(r, "read the mirror's status", func(ctx context.Context) (mirrortable.Status, error) {
		store := r.catalog.Mirror()
		return store.Status(ctx)
	})
}

// judgeMirror checks that publishing has emptied the mirror (I5).
func (r *run) judgeMirror() {
	for _, e := range r.mirrorStatus().Extents {
		r.complain("leak: the mirror still holds %d pieces of segment %d of chain %s", e.Pieces, e.ID, e.Chain)
	}
}
