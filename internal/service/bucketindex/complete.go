package bucketindex

import (
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/service/backup"
	"github.com/strandline/strandline/internal/service/rebuild"
	"github.com/strandline/strandline/internal/service/snapshot"
	"github.com/strandline/strandline/segment"
)

// buildComplete returns an index in which the selected streams are known to be complete.
//
// Where the journal does not describe a shard's rows, only counting those of all its streams can show
// that. So an inconclusive index of some streams is built again from all objects.
func buildComplete(f backup.Filter, nextStep string, build func(backup.Filter) (*Index, error)) (*Index, error) {
	x, err := build(f)
	if err != nil {
		return nil, err
	}
	f.Narrow(x.Report)
	inconclusive := !x.Report.Verified && !slices.ContainsFunc(x.Report.Missing, isKnownLoss)
	if inconclusive && !f.SelectsAll() {
		if err := x.Close(); err != nil {
			return nil, err
		}
		x, err = build(backup.Filter{})
		if err != nil {
			return nil, err
		}
		f.Narrow(x.Report)
	}
	if doubt := doubtIn(x.Report); doubt != "" {
		return nil, errors.Join(fmt.Errorf("%w: %s; %s", ErrIncomplete, doubt, nextStep), x.Close())
	}
	return x, nil
}

func isKnownLoss(m rebuild.Missing) bool { return m.Stream != "" && !m.Possible }

// doubtIn returns why a read could lack rows or return deleted ones, or "".
func doubtIn(report *rebuild.Report) string {
	for _, damaged := range report.Damaged {
		if !snapshot.StoresRows(damaged.Key) {
			return fmt.Sprintf("the record %s is damaged (%s)", damaged.Key, damaged.Reason)
		}
	}
	if report.LostRecord() {
		return "a record of deletes is missing"
	}
	if report.Incomplete() {
		m := report.Missing[0]
		owner := fmt.Sprintf("shard %d", m.Shard)
		if isKnownLoss(m) {
			owner = fmt.Sprintf("stream %q", m.Stream)
		}
		return fmt.Sprintf("%s lacks rows from %s (%s)", owner, segment.Pos{Epoch: m.Epoch, Seq: m.First}, m.Reason)
	}
	if !report.Verified {
		return "rows were deleted, and the bucket does not record how many"
	}
	return ""
}
