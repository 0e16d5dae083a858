package catalog

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// NoMirror is the mirrortable.Store of a catalog that cannot have a mirror. It is always off.
type NoMirror struct{}

func (NoMirror) Known() mirrortable.Mode { return mirrortable.Unused }

func (NoMirror) Append(context.Context, []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	return nil, ErrMirrorOff
}

func (NoMirror) AckConsumer(context.Context, segment.Chain, segment.Term, segment.Consumer) error {
	return ErrMirrorOff
}

func (NoMirror) CheckVacuum(context.Context, int64) error { return nil }
func (NoMirror) Read(context.Context, mirrortable.Query) (mirrortable.Page, error) {
	return mirrortable.Page{}, nil
}

func (NoMirror) Extents(context.Context, segment.Chain) ([]mirrortable.Extent, error) {
	return nil, nil
}
func (NoMirror) Discard(context.Context, segment.Chain, segment.Seq) error { return nil }
func (NoMirror) Status(context.Context) (mirrortable.Status, error)        { return mirrortable.Status{}, nil }
func (NoMirror) RegisterKey(context.Context, mirrortable.KeyID) error      { return ErrMirrorOff }
func (NoMirror) RevokeKeys(context.Context, []mirrortable.KeyID) error     { return nil }
func (NoMirror) RetireKeys(context.Context, time.Duration) error           { return nil }
func (NoMirror) ForgetKey(context.Context, mirrortable.KeyID) error        { return nil }
func (NoMirror) Enable(context.Context) error                              { return mirrortable.ErrUnsupported }
func (NoMirror) Drain(context.Context) error                               { return nil }
func (NoMirror) Disable(context.Context) error                             { return nil }
