package node

import "github.com/strandline/strandline/internal/base/latency"

// Latency returns this process's recent latency to PostgreSQL and to the slowest primary bucket.
// It makes no request.
func (n *Node) Latency() latency.Report {
	var r latency.Report
	if database, ok := n.Direct.(latency.Source); ok {
		r.Catalog = database.Latency()
	}
	for _, set := range n.Classes {
		r.Bucket = max(r.Bucket, set.First().Latency())
	}
	return r
}
