package sqlite

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// Mirror tells Strandline's own packages that this catalog has no mirror: it shares the writer's disk.
func (*DB) Mirror() mirrortable.Store { return catalog.NoMirror{} }

// Server implements catalog.Catalog.
func (*DB) Server() catalog.Server { return catalog.NoServer{} }
