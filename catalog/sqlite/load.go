package sqlite

import (
	"context"
	"iter"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// Load implements catalog.Loader.
func (d *DB) Load(ctx context.Context, pages iter.Seq[*catalog.LoadPage]) error {
	return d.write(ctx, "Load", func(t *tx) error {
		var used bool
		if _, err := t.one("SELECT EXISTS (SELECT 1 FROM slot) OR EXISTS (SELECT 1 FROM stream)", nil, &used); err != nil {
			return err
		}
		if used {
			return catalog.Conflict("Load", "catalog", "empty", "in use")
		}
		l := loader{tx: t, objects: map[string]int64{}}
		for p := range pages {
			if err := ctx.Err(); err != nil {
				return err
			}
			for _, load := range []func(*catalog.LoadPage) error{l.loadChains, l.loadStreams, l.loadRefs, l.loadMarkers} {
				if err := load(p); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

type loader struct {
	*tx
	objects map[string]int64 // ids by key
}

func (l loader) loadChains(p *catalog.LoadPage) error {
	for i := range p.Chains {
		if err := l.PutChain(&p.Chains[i]); err != nil {
			return err
		}
	}
	for _, r := range p.Terms {
		if err := l.exec("INSERT INTO term VALUES (?, ?, ?, ?, ?, ?, ?)", r.Epoch, r.Shard, r.Term, r.Owner[:], r.First, r.Last, r.LastSeq); err != nil {
			return err
		}
	}
	for _, s := range p.Slots {
		if err := l.InsertSlot(&s.SlotRow, segment.SlotKey(s.Chain, s.ID), s.Pending); err != nil {
			return err
		}
	}
	return nil
}

func (l loader) loadStreams(p *catalog.LoadPage) error {
	for _, s := range p.Streams {
		hash, err := catalog.StreamHash(s.Name)
		if err != nil {
			return err
		}
		if err := l.exec(`INSERT OR FAIL INTO stream (id, name, live_epoch, live_seq, last_epoch, last_seq, last_shard, deleted, created, hash)
 VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
			s.ID, s.Name, s.LiveFrom.Epoch, s.LiveFrom.Seq, s.Last.Epoch, s.Last.Seq, s.Shard, s.Deleted, column.Nanos(s.Created), hash); err != nil {
			return err
		}
	}
	return nil
}

func (l loader) loadRefs(p *catalog.LoadPage) error {
	for i := range p.Refs {
		r := &p.Refs[i]
		if l.objects[r.Key] != 0 {
			continue
		}
		id := int64(len(l.objects) + 1)
		l.objects[r.Key] = id
		if err := l.exec("INSERT OR FAIL INTO object (id, key, kind, class, revision, generation) VALUES (?, ?, ?, ?, ?, ?)",
			id, r.Key, string(r.Kind), string(r.Class), r.Revision, r.Generation); err != nil {
			return err
		}
	}
	return l.insertRefs(p.Refs, func(r *catalog.Ref) int64 { return l.objects[r.Key] })
}

func (l loader) loadMarkers(p *catalog.LoadPage) error {
	for _, group := range p.Markers {
		if err := l.ArmAll(group.Duty, group.Markers, group.DueIn(l.now)); err != nil {
			return err
		}
		if group.Reason == "" {
			continue
		}
		for _, m := range group.Markers {
			if err := l.PutLastError(group.Duty, m.ID, group.Reason); err != nil {
				return err
			}
		}
	}
	return nil
}
