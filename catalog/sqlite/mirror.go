package sqlite

import (
	"context"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// Mirror tells Strandline's own packages that this catalog has no mirror: it shares the writer's disk.
func (*DB) Mirror(context.Context) (mirrortable.Store, error) { return mirrortable.None{}, nil }
