package postgres

import (
	"context"
	"iter"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// Load implements catalog.Loader, with at most two round trips per page.
func (d *DB) Load(ctx context.Context, pages iter.Seq[*catalog.LoadPage]) error {
	return d.write(ctx, "Load", func(t *tx) error {
		t.patience = patienceExempt // the caller computes each page during the transaction
		var used bool
		t.exec("SELECT 1 FROM chain ORDER BY epoch, shard FOR UPDATE")
		if _, err := t.one("SELECT EXISTS (SELECT 1 FROM slot) OR EXISTS (SELECT 1 FROM stream)", nil, &used); err != nil {
			return err
		}
		if used {
			return catalog.Conflict("Load", "catalog", "empty", "in use")
		}
		l := loader{tx: t, objects: map[string]int64{}}
		for p := range pages {
			for _, load := range []func(*catalog.LoadPage) error{l.loadChains, l.loadStreams, l.loadRefs} {
				if err := load(p); err != nil {
					return err
				}
			}
			l.loadMarkers(p)
			if err := t.flush(); err != nil {
				return err
			}
		}
		t.exec("SELECT setval(pg_get_serial_sequence('stream', 'id'), max(id)) FROM stream")
		t.exec("SELECT setval(pg_get_serial_sequence('object', 'id'), max(id)) FROM object")
		return nil
	})
}

type loader struct {
	*tx
	objects map[string]int64 // ids by key
}

func (l loader) loadChains(p *catalog.LoadPage) error {
	for i := range p.Chains {
		if err := l.putChain(&p.Chains[i]); err != nil {
			return err
		}
	}
	for _, r := range p.Terms {
		l.exec("INSERT INTO term VALUES ($1::int8, $2::int8, $3, $4, $5, $6, $7)",
			int64(r.Epoch), int64(r.Shard), int64(r.Term), r.Owner[:], int64(r.First), int64(r.Last), int64(r.LastSeq))
	}
	for _, s := range p.Slots {
		l.insertSlot(&s.SlotRow, segment.SlotKey(s.Chain, s.ID), s.Pending)
	}
	return nil
}

func (l loader) loadStreams(p *catalog.LoadPage) error {
	for _, s := range p.Streams {
		hash, err := catalog.StreamHash(s.Name)
		if err != nil {
			return err
		}
		l.exec(`INSERT INTO stream (id, name, hash, live_epoch, live_seq, last_epoch, last_seq, last_shard, before_epoch, before_seq, deleted, created)
 VALUES ($1, $2, $3, $4::int8, $5, $6::int8, $7, $8::int8, 0, 0, $9, $10)`,
			s.ID, []byte(s.Name), hash, int64(s.LiveFrom.Epoch), int64(s.LiveFrom.Seq), int64(s.Last.Epoch), int64(s.Last.Seq),
			int64(s.Shard), s.Deleted, column.Nanos(s.Created))
	}
	return nil
}

func (l loader) loadRefs(p *catalog.LoadPage) error {
	if len(p.Refs) == 0 {
		return nil
	}
	for i := range p.Refs {
		r := &p.Refs[i]
		if l.objects[r.Key] != 0 {
			continue
		}
		id := int64(len(l.objects) + 1)
		l.objects[r.Key] = id
		l.exec("INSERT INTO object (id, key, kind, class, revision, generation) VALUES ($1, $2, $3, $4, $5, $6)",
			id, r.Key, string(r.Kind), string(r.Class), int64(r.Revision), int64(r.Generation))
	}
	return l.insertRefs(p.Refs, func(r *catalog.Ref) int64 { return l.objects[r.Key] })
}

func (l loader) loadMarkers(p *catalog.LoadPage) {
	for _, group := range p.Markers {
		l.armAll(group.Duty, group.Markers, group.DueIn(l.now))
		if group.Reason == "" {
			continue
		}
		for _, m := range group.Markers {
			l.exec("UPDATE marker SET last_error = $1 WHERE duty = $2 AND id = $3", plain(group.Reason), string(group.Duty), m.ID)
		}
	}
}
