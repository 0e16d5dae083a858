package journal

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// footersAtOnce bounds the requests of addExpired.
const footersAtOnce = 16

// replicaPatience bounds how long an unreachable replica delays the deletion of slots.
const replicaPatience = 2 * time.Second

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
	names, err := streamsIn(ctx, set, slots)
	if err != nil {
		return err
	}
	for page := range slices.Chunk(names, pageSize) {
		streams, err := e.cat.FindStreams(ctx, page)
		for i := 0; err == nil && i < len(streams); i++ {
			err = e.addStream(&streams[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// streamsIn skips slots that are lost, or that an earlier pass recorded and deleted.
func streamsIn(ctx context.Context, set objstore.Set, slots []catalog.SlotRow) ([]string, error) {
	var mu sync.Mutex
	names := map[string]bool{}
	optional := &objread.Optional{Patience: replicaPatience}
	var g errgroup.Group
	g.SetLimit(footersAtOnce)
	for i := range slots {
		g.Go(func() error {
			footer, err := condemnedFooter(ctx, set, optional, &slots[i])
			switch {
			case objread.IsLost(err):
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

func condemnedFooter(ctx context.Context, set objstore.Set, optional *objread.Optional, s *catalog.SlotRow) (*segment.Footer, error) {
	slot := objread.Object{Key: segment.SlotKey(s.Chain, s.ID), Identity: objread.Registered(s)}
	var tail objread.Tail
	err := objread.Any(ctx, set, func(store *objstore.Store) error {
		read := func(ctx context.Context) (err error) {
			tail, err = objread.Footer(ctx, store, slot)
			return err
		}
		if store == set.First() {
			return read(ctx)
		}
		return optional.Read(ctx, store, read)
	})
	return tail.Footer, err
}
