package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// quarantinedRows returns the rows of an erasure's selection that await salvage. It omits the
// directories of failovers, which are reported already.
func (e *erasing) quarantinedRows(ctx context.Context, selects func(segment.Chain) bool, failovers []stranded.Failover) (found []erasesearch.Unchecked, _ error) {
	all, err := stranded.ListQuarantined(ctx, e.State())
	if err != nil {
		return nil, err
	}
	for _, q := range all {
		reported := slices.ContainsFunc(failovers, func(f stranded.Failover) bool { return f.Chain() == q.Chain() && f.Writer == q.Writer })
		if reported || !selects(q.Chain()) {
			continue
		}
		if len(q.Streams) > 0 {
			if q.Rows, err = e.countSelected(ctx, q.Streams); err != nil {
				return nil, err
			}
		}
		if q.Rows > 0 {
			reason := fmt.Sprintf("rows of shard %d are quarantined on the disk of %s; run strandline salvage --include-unsearched or strandline quarantine rm there, and erase again", q.Shard, q.Name())
			found = append(found, erasesearch.Unchecked{Rows: q.Rows, Reason: reason})
		}
	}
	return found, nil
}

// countSelected sums the rows of the streams that may be selected. A stream that the catalog lacks can have any prefix.
func (e *erasing) countSelected(ctx context.Context, byStream map[erasure.Tag]uint64) (rows uint64, _ error) {
	if e.q.Prefix == nil {
		for _, name := range e.named {
			rows += byStream[erasure.TagOf(name)]
		}
		return rows, nil
	}
	err := streamops.EachStream(ctx, e.catalog, "", "", func(s *catalog.Stream) (bool, error) {
		if !slices.ContainsFunc(e.search.Prefixes, func(prefix string) bool { return strings.HasPrefix(s.Name, prefix) }) {
			delete(byStream, erasure.TagOf(s.Name))
		}
		return len(byStream) > 0, nil
	})
	for n := range maps.Values(byStream) {
		rows += n
	}
	return rows, err
}
