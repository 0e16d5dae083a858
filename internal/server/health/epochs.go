package health

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// Epoch is an epoch with the number of its closed chains.
type Epoch struct {
	Epoch     segment.Epoch         `json:"epoch"`
	State     catalog.TopologyState `json:"state"`
	Shards    uint32                `json:"shards"`
	Closed    int                   `json:"closed_chains"`
	Class     segment.Class         `json:"class"`
	Buckets   []string              `json:"buckets"`
	Settle    bool                  `json:"settle"`
	Retention Retention             `json:"retention"`
}

// Retention is an epoch's retention policy.
type Retention struct {
	Mode         catalog.RetentionMode `json:"mode"`
	Rows         uint64                `json:"rows,omitempty"`
	Bytes        int64                 `json:"bytes,omitempty"`
	Age          string                `json:"age,omitempty"`
	Segments     uint64                `json:"segments,omitempty"`
	SegmentBytes int64                 `json:"segment_bytes"`
	MinSegments  uint64                `json:"min_segments"`
}

// RetentionOf returns the form for output.
func RetentionOf(r catalog.Retention) Retention {
	out := Retention{
		Mode: r.Mode, Rows: r.Rows, Bytes: r.Bytes, Segments: r.Segments,
		SegmentBytes: r.SegmentBytes, MinSegments: r.MinSegments,
	}
	if out.Mode == "" {
		out.Mode = catalog.RetentionKeep
	}
	if r.Age > 0 {
		out.Age = r.Age.String()
	}
	if out.SegmentBytes == 0 {
		out.SegmentBytes = catalog.DefaultSegmentBytes
	}
	if out.MinSegments == 0 {
		out.MinSegments = catalog.DefaultMinSegments
	}
	return out
}

func (r Retention) String() string {
	if r.Mode != catalog.RetentionInterest {
		return string(r.Mode)
	}
	var limits []string
	limit := func(set bool, format string, args ...any) {
		if set {
			limits = append(limits, fmt.Sprintf(format, args...))
		}
	}
	limit(r.Rows > 0, "beyond %s", printable.Count(r.Rows, "row"))
	limit(r.Bytes > 0, "beyond %s", printable.Bytes(r.Bytes))
	limit(r.Age != "", "older than %s", r.Age)
	limit(r.Segments > 0, "beyond %s", printable.Count(r.Segments, "segment"))
	what := "deletes rows"
	if len(limits) > 0 {
		what += " " + strings.Join(limits, " or ")
	}
	return fmt.Sprintf("%s, read or not, unless a consumer has yet to acknowledge them; always keeps the newest %s of %s per shard", what, printable.Count(r.MinSegments, "segment"), printable.Bytes(r.SegmentBytes))
}

// EpochsOf lists the epochs with how many of their chains are closed.
func EpochsOf(ctx context.Context, n *node.Node) ([]Epoch, error) {
	tops, err := n.Catalog.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	chains, err := n.Catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	return epochsOf(tops, chains), nil
}

func epochsOf(tops []catalog.Topology, chains []catalog.ChainRow) []Epoch {
	closed := map[segment.Epoch]int{}
	for i := range chains {
		if chains[i].Closed {
			closed[chains[i].Epoch]++
		}
	}
	out := make([]Epoch, len(tops))
	for i, top := range tops {
		out[i] = Epoch{
			Epoch: top.Epoch, State: top.State, Shards: top.Shards, Closed: closed[top.Epoch], Class: top.Class,
			Buckets: top.Buckets, Settle: top.Settle, Retention: RetentionOf(top.Retention),
		}
	}
	return out
}
