package lostcommits

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Failover is what the operator has declared about the database's failovers.
type Failover string

const (
	// Lossy means that a failover may lose acknowledged commits. It is the default.
	Lossy Failover = "lossy"
	// Lossless means that only a server with every acknowledged commit is ever promoted.
	Lossless Failover = "lossless"
)

// Valid reports whether f is one of the declarations.
func (f Failover) Valid() bool { return f == Lossy || f == Lossless }

// ReadFailover returns the declaration.
func ReadFailover(ctx context.Context, cat catalog.Catalog) (Failover, error) {
	version, err := load(ctx, cat, statetable.RebuildLossless, new(Server))
	if version == 0 {
		return Lossy, err
	}
	return Lossless, nil
}

// Declare returns the change that stores a declaration; see catalogfailover.Set. A repeated
// declaration keeps its original server, so that it still covers the failovers since then.
func (r Rule) Declare(f Failover) catalog.StateChange {
	if f != Lossless {
		return catalog.StateChange{Key: statetable.RebuildLossless, Expect: catalog.AnyVersion, Delete: true}
	}
	on := r.declaredOn
	if on.Session == "" {
		on = Server{Session: r.Server.Session, Timeline: r.Server.Timeline}
	}
	return put(statetable.RebuildLossless, on, catalog.AnyVersion)
}
