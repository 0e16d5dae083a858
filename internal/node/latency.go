package node

import "github.com/strandline/strandline/internal/base/latency"

// Latency returns this process's recent latency to PostgreSQL and to the slowest primary bucket.
// It makes no request.
func (n *Node) Latency() latency.Report {
	r := latency.Report{Catalog: n.Database().Recent()}
	for _, set := range n.Classes {
		r.Bucket = max(r.Bucket, set.First().Latency())
	}
	if n.partial && r.Bucket == 0 {
		r.Bucket = n.opening.drivers.Recent()
	}
	return r
}
