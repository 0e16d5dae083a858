package verbs

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// Mirror returns the catalog's mirror, each of whose requests is a verb.
func (x *around) Mirror() mirrortable.Store {
	store := x.catalog.Mirror()
	if store == (catalog.NoMirror{}) {
		return store
	}
	return aroundMirror{x, store}
}

type aroundMirror struct {
	x     *around
	store mirrortable.Store
}

func (m aroundMirror) Known() mirrortable.Mode { return m.store.Known() }

// CheckVacuum is no verb, because nearly all of its calls make no request.
func (m aroundMirror) CheckVacuum(ctx context.Context, limit int64) error {
	return m.store.CheckVacuum(ctx, limit)
}

func (m aroundMirror) Append(ctx context.Context, pieces []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	v := Verb{Name: "AppendMirror", Mutates: true}
	for i := range pieces {
		v.About = append(v.About, pieces[i].Chain, pieces[i].Next)
	}
	return one(ctx, m.x, v, func(ctx context.Context) (map[segment.Chain]mirrortable.Outcome, error) {
		return m.store.Append(ctx, pieces)
	})
}

func (m aroundMirror) Read(ctx context.Context, q mirrortable.Query) (mirrortable.Page, error) {
	v := Verb{Name: "ReadMirror", About: []any{q.Stream}}
	for _, after := range q.After {
		v.About = append(v.About, after.Chain, after.Base)
	}
	return one(ctx, m.x, v, func(ctx context.Context) (mirrortable.Page, error) { return m.store.Read(ctx, q) })
}

func (m aroundMirror) Extents(ctx context.Context, c segment.Chain) ([]mirrortable.Extent, error) {
	return one(ctx, m.x, Verb{Name: "MirrorExtents", About: []any{c}}, func(ctx context.Context) ([]mirrortable.Extent, error) {
		return m.store.Extents(ctx, c)
	})
}

func (m aroundMirror) Discard(ctx context.Context, c segment.Chain, from segment.Seq) error {
	return m.x.call(ctx, Verb{Name: "DiscardMirror", Mutates: true, About: []any{c, from}}, func(ctx context.Context) error {
		return m.store.Discard(ctx, c, from)
	})
}

func (m aroundMirror) AckConsumer(ctx context.Context, c segment.Chain, term segment.Term, k segment.Consumer) error {
	return m.x.call(ctx, Verb{Name: catalog.AckMirroredVerb, Mutates: true, About: []any{c, k.Name, k.Cursor}}, func(ctx context.Context) error {
		return m.store.AckConsumer(ctx, c, term, k)
	})
}

func (m aroundMirror) Status(ctx context.Context) (mirrortable.Status, error) {
	return one(ctx, m.x, Verb{Name: "MirrorStatus"}, m.store.Status)
}

func (m aroundMirror) RegisterKey(ctx context.Context, id mirrortable.KeyID) error {
	return m.change(ctx, "RegisterMirrorKey", func(ctx context.Context) error { return m.store.RegisterKey(ctx, id) })
}

func (m aroundMirror) RevokeKeys(ctx context.Context, ids []mirrortable.KeyID) error {
	return m.change(ctx, "RevokeMirrorKeys", func(ctx context.Context) error { return m.store.RevokeKeys(ctx, ids) })
}

func (m aroundMirror) RetireKeys(ctx context.Context, age time.Duration) error {
	return m.change(ctx, "RetireMirrorKeys", func(ctx context.Context) error { return m.store.RetireKeys(ctx, age) })
}

func (m aroundMirror) ForgetKey(ctx context.Context, id mirrortable.KeyID) error {
	return m.change(ctx, "ForgetMirrorKey", func(ctx context.Context) error { return m.store.ForgetKey(ctx, id) })
}

func (m aroundMirror) Enable(ctx context.Context) error {
	return m.change(ctx, "EnableMirror", m.store.Enable)
}

func (m aroundMirror) Drain(ctx context.Context) error {
	return m.change(ctx, "DrainMirror", m.store.Drain)
}

func (m aroundMirror) Disable(ctx context.Context) error {
	return m.change(ctx, "DisableMirror", m.store.Disable)
}

func (m aroundMirror) change(ctx context.Context, name string, do func(context.Context) error) error {
	return m.x.call(ctx, Verb{Name: name, Mutates: true}, do)
}
