package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// A shard without local rows can still have mirrored ones. Reads return them, but the catalog's
// streams and refs lack them until its next owner publishes them. Everything in this file must
// follow another catalog call of the same request; see mirror.Source.Table.

// Mirrors reports whether mirroring is enabled, and so whether every writer marks its local rows.
func (b *Broker) Mirrors() bool {
	table := b.mirror.Table()
	return table != nil && table.Known() == mirrortable.Enabled
}

// mirroredChains returns the first extent of each chain that has mirrored rows, in order.
func (b *Broker) mirroredChains(ctx context.Context) ([]mirrortable.Extent, error) {
	table := b.mirror.Table()
	if table == nil {
		return nil, nil
	}
	status, err := table.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("look up mirrored rows: %w", err)
	}
	extents := slices.DeleteFunc(status.Extents, func(e mirrortable.Extent) bool { return e.Next == e.Base })
	return slices.CompactFunc(extents, func(a, b mirrortable.Extent) bool { return a.Chain == b.Chain }), nil
}

// ErrMirroredRows means that a request needs rows to be published that are only mirrored. It is the
// cause of an *UnreachableError, so a writer holds the request for a failover.
var ErrMirroredRows = errors.New("its writer or a failover must first publish them")

// Is matches ErrMirroredRows and ErrAwaitsTakeover. Other causes stay hidden, because they describe another process.
func (e *UnreachableError) Is(target error) bool {
	return chainread.IsAny(target, ErrMirroredRows, ErrAwaitsTakeover) && errors.Is(e.Cause, target)
}

// checkAbsorbed fails if a stream has mirrored rows.
func (b *Broker) checkAbsorbed(ctx context.Context, stream string) error {
	table := b.mirror.Table()
	if table == nil {
		return nil
	}
	page, err := table.Read(ctx, mirrortable.Query{Stream: stream, Bytes: 1})
	if err != nil {
		return fmt.Errorf("nothing was changed: look up the mirrored rows of stream %q: %w", stream, err)
	}
	if len(page.Pieces) == 0 {
		return nil
	}
	cause := fmt.Errorf("nothing was changed in shard %d, which has mirrored rows of stream %q; %w", page.Pieces[0].Chain.Shard, stream, ErrMirroredRows)
	return &UnreachableError{Cause: cause, Undelivered: true}
}
