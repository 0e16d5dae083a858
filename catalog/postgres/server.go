package postgres

import "github.com/strandline/strandline/catalog"

// Server implements catalog.Catalog.
func (d *DB) Server() catalog.Server { return d }

// Remote implements catalog.Server.
func (*DB) Remote() bool { return true }

// Separate implements catalog.Server.
func (*DB) Separate() bool { return true }

// HasSequence implements catalog.Server.
func (*DB) HasSequence() bool { return true }
