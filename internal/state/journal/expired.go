package journal

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// footersAtOnce bounds the requests of addExpired.
const footersAtOnce = 16

// addExpired adds the streams of the slots that retention reached before they were recorded. Their
// refs may be gone, so once the slots are deleted nothing else shows where those streams ended.
// It costs one GET for each such slot.
func (c *recording) addExpired(ctx context.Context, e *entry, row *catalog.ChainRow, slots []catalog.SlotRow) error {
	slots = slices.DeleteFunc(slices.Clone(slots), func(s catalog.SlotRow) bool { return s.First == s.Next || s.First > row.WatermarkSeq })
	if len(slots) == 0 {
		return nil
	}
	epochs, err := e.cat.Topologies(ctx)
	if err != nil {
		return err
	}
	epoch := catalog.EpochIn(epochs, row.Epoch)
	if epoch == nil {
		return catalog.NoTopology(row.Epoch)
	}
	set, err := c.j.classes.Set(string(epoch.Class))
	if err != nil {
		return err
	}
	names, err := streamsIn(ctx, set.First(), slots)
	if err != nil {
		return err
	}
	for page := range slices.Chunk(names, pageSize) {
		streams, err := catalog.FindStreams(ctx, e.cat, page)
		for i := 0; err == nil && i < len(streams); i++ {
			err = e.addStream(&streams[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// streamsIn skips slots that are corrupt, or that an earlier pass recorded and deleted.
func streamsIn(ctx context.Context, store *objstore.Store, slots []catalog.SlotRow) ([]string, error) {
	var mu sync.Mutex
	names := map[string]bool{}
	var g errgroup.Group
	g.SetLimit(footersAtOnce)
	for i := range slots {
		g.Go(func() error {
			footer, err := slotFooter(ctx, store, &slots[i])
			switch {
			case errors.Is(err, objstore.ErrNotFound), errors.Is(err, objstore.ErrCorrupt), segment.IsStructural(err):
				return nil
			case err != nil:
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			for j := range footer.Chunks {
				names[footer.Chunks[j].Stream] = true
			}
			return nil
		})
	}
	err := g.Wait()
	return slices.Sorted(maps.Keys(names)), err
}

func slotFooter(ctx context.Context, store *objstore.Store, s *catalog.SlotRow) (*segment.Footer, error) {
	return segment.ReadFooter(func(n int64) ([]byte, int64, error) {
		tail, info, err := store.ReadSuffix(ctx, segment.SlotKey(s.Chain, s.ID), n)
		return tail, info.Size, err
	})
}
