package auditor

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A slot's metadata names the streams of the slot before it, so a purged name outlives its rows by one slot.

// checkSuccessors examines the slots that can follow the last one of a purged stream: the one after
// those that this purge has made due, and the first that is still stored.
func (p *purge) checkSuccessors(ctx context.Context, epochs []catalog.Topology) error {
	for _, e := range epochs {
		for shard := range segment.Shard(e.Shards) {
			c := segment.Chain{Epoch: e.Epoch, Shard: shard}
			if len(p.spans[c]) == 0 {
				continue
			}
			row, err := p.Catalog.Chain(ctx, c)
			if err != nil {
				return err
			}
			last, _, err := p.lastSlotWith(ctx, c, p.spans[c])
			if err == nil {
				err = p.checkMetadata(ctx, c, e.Class, row.Trimmed)
			}
			if err == nil && last != 0 {
				err = p.checkMetadata(ctx, c, e.Class, last+1)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkMetadata makes the first slot at or after from due if it names a finished stream.
func (p *purge) checkMetadata(ctx context.Context, c segment.Chain, class segment.Class, from segment.ID) error {
	slot, ok, err := p.slotFrom(ctx, c, from)
	if err != nil || !ok {
		return err
	}
	set, err := p.Classes.Set(string(class))
	if err != nil {
		return err
	}
	key := segment.SlotKey(c, slot.ID)
	info, err := objread.Head(ctx, set, key)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	chunks, _ := segment.ParseSummary(info.Meta[segment.MetaPreviousRows]) // an unreadable one names nothing
	named := false
	for i := range chunks {
		if s, ok := p.streams[chunks[i].Stream]; ok && s.Last.Less(s.LiveFrom) {
			p.pending[s.Name], named = true, true
		}
	}
	if !named {
		return nil
	}
	return p.recordDead(ctx, key, deadFinding{atLeast: unmeasured, purge: true})
}
