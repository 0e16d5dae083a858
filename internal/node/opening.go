package node

import (
	"maps"
	"sync/atomic"

	"github.com/strandline/strandline/internal/base/latency"
)

// Opening shows another goroutine how far Open has got, so that it can name the dependency that
// holds it up. The zero value is ready for one call of Open and its retries.
type Opening struct {
	database latency.Database
	drivers  latency.Meter // opening a bucket's driver, which makes a request
	parts    atomic.Pointer[Node]
}

// Node returns the parts that are open so far. Its Catalog may be nil, and is not yet checked against
// the buckets. Use it only for diagnosis, and do not close it.
func (o *Opening) Node() *Node {
	if n := o.parts.Load(); n != nil {
		return n
	}
	return &Node{opening: o, partial: true}
}

func (o *Opening) publish(n *Node) {
	o.parts.Store(&Node{Catalog: n.Catalog, Direct: n.Catalog, Classes: maps.Clone(n.Classes), Dir: n.Dir, opening: o, partial: true})
}

// Partial reports whether the node comes from an Opening.
func (n *Node) Partial() bool { return n.partial }

// Database returns what this process has seen of PostgreSQL. It is empty for other catalogs.
func (n *Node) Database() *latency.Database {
	if n.opening == nil {
		return &latency.Database{}
	}
	return &n.opening.database
}
