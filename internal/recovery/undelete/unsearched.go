package undelete

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

const deletedAtErasure = "they were already deleted when an erasure ran, so it could not search them"

// whyUnsearched returns why a stream may have rows in the snapshot that a later erasure would have
// erased, or "". It uses the later snapshots, whose searches are known, and the deployment's record.
func (x *index) whyUnsearched(ctx context.Context, r *client.PurgeRecord, known *erasure.Searches) (string, error) {
	if _, listed := slices.BinarySearch(x.report.Unsearched, r.Stream); listed {
		return deletedAtErasure, nil
	}
	since := x.manifest.Began.Add(-clockSlack)
	if r.Unsearched == nil && r.LastErasure.After(since) {
		return "the server runs release 0.7.0, which cannot tell which rows its erasures searched", nil
	}
	if r.Deployment != x.manifest.Deployment {
		return x.whyUnsearchedElsewhere(ctx, r, known, since)
	}
	for _, rows := range r.Unsearched {
		if !rows.At.After(since) {
			continue
		}
		has, err := x.hasRowsBefore(ctx, r.Stream, segment.Pos(rows.Before))
		if err != nil {
			return "", err
		}
		if has {
			return deletedAtErasure, nil
		}
	}
	return "", nil
}

// whyUnsearchedElsewhere is for a target whose positions may name other rows. If it was restored from
// this backup, it has inherited the erasures that the snapshots know.
func (x *index) whyUnsearchedElsewhere(ctx context.Context, r *client.PurgeRecord, known *erasure.Searches, since time.Time) (string, error) {
	const otherDeployment = "the snapshot is of another deployment, so the later erasures of this one could not search it"
	if x.report.ErasureDoubt != "" {
		return x.report.ErasureDoubt, nil
	}
	for _, rows := range r.Unsearched {
		inherited := slices.ContainsFunc(known.Of(r.Stream), func(s *erasure.SearchRecord) bool { return s.At.Equal(rows.At) })
		if rows.At.After(since) && !inherited {
			return otherDeployment, nil
		}
	}
	if !r.LastErasure.After(since) {
		return "", nil
	}
	// An erasure by position has no search.
	entries, err := erasedEntries(r)
	if err != nil {
		return "", err
	}
	added, err := erasure.Prepare(ctx, x.Catalog, entries)
	if err != nil {
		return "", err
	}
	if added.Rows > 0 {
		return otherDeployment, nil
	}
	return "", nil
}

// hasRowsBefore reports whether a stream has live rows in a position's epoch before it.
func (x *index) hasRowsBefore(ctx context.Context, stream string, end segment.Pos) (bool, error) {
	if end.Seq <= 1 {
		return false, nil
	}
	plan, err := x.Catalog.Plan(ctx, catalog.PlanRequest{
		Stream: stream, From: segment.Pos{Epoch: end.Epoch, Seq: 1}, To: segment.Pos{Epoch: end.Epoch, Seq: end.Seq - 1}, Limit: 1,
	})
	if err != nil {
		return false, err
	}
	return len(plan.Refs) > 0 && plan.LiveIn(end.Epoch).Less(end), nil
}

// watchErasures precedes a copy. The returned function follows it, and adds a doubt if an erasure has
// searched the target meanwhile, because that has missed the later rows.
func (j *job) watchErasures(ctx context.Context, x *index, result *Result) (finish func()) {
	var names []string
	for _, name := range x.asked {
		if copied := j.copyOf(x, name); segment.CheckStream(copied) == nil {
			names = append(names, copied)
		}
	}
	before, beforeErr := x.deployment.Purges(ctx, names)
	return func() {
		after, err := x.deployment.Purges(ctx, names)
		if err := cmp.Or(beforeErr, err); err != nil {
			result.Doubts = append(result.Doubts, fmt.Sprintf("could not check whether an erasure ran during the copy (%v); see strandline receipts ls", err))
		} else if lastSearch(after).After(lastSearch(before)) {
			result.Doubts = append(result.Doubts, "an erasure ran during the copy, and could not search all of it; repeat that erasure (see strandline receipts ls)")
		}
	}
}

func lastSearch(records []client.PurgeRecord) (last time.Time) {
	for i := range records {
		for _, rows := range records[i].Unsearched {
			if rows.At.After(last) {
				last = rows.At
			}
		}
	}
	return last
}

// copyOf returns the name that a selected stream has in the target.
func (j *job) copyOf(x *index, stream string) string {
	if name, partition, ok := x.prefix.Parse(stream); ok && name == j.Name {
		return x.prefix.Stream(j.As, partition)
	}
	return j.As + strings.TrimPrefix(stream, j.Name)
}
