package undelete

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// streamsPerCommit keeps the positions of each commit within the bound of one erasure.
const streamsPerCommit = 1000

// applyErasures hides the rows in the index that the deployment has erased since the snapshot (I17).
// It must precede everything that serves the index.
func (j *job) applyErasures(ctx context.Context, x *index, deployment *client.Client) error {
	var names []string
	err := streamops.EachStream(ctx, x.Catalog, "", "", func(s *catalog.Stream) (bool, error) {
		if x.filter.Has(s.Name) && segment.CheckStream(s.Name) == nil {
			names = append(names, s.Name)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	records, err := deployment.Purges(ctx, names)
	if err != nil {
		return j.withoutErasures(ctx, err)
	}
	x.asked = names
	if len(records) > 0 && records[0].Deployment != x.manifest.Deployment { // its positions name other rows
		return nil
	}
	var erased uint64
	for page := range slices.Chunk(records, streamsPerCommit) {
		rows, err := x.commitErased(ctx, page)
		if err != nil {
			return fmt.Errorf("apply the deployment's erasures to snapshot %s: %w", x.manifest.ID, err)
		}
		erased += rows
	}
	if erased > 0 {
		if _, err := erasesearch.EraseAgain(ctx, x.Catalog, x.Reads); err != nil {
			return err
		}
		j.step("The deployment has erased %s since the snapshot. The copy omits those.", printable.Count(int(erased), "row"))
	}
	return nil
}

func (j *job) withoutErasures(ctx context.Context, cause error) error {
	if !j.IncludePurged || ctx.Err() != nil {
		return cannotCheck(cause, askAdvice)
	}
	j.warn("the deployment could not be asked, so rows that were erased after the snapshot will return; repeat those erasures on the copy: %v", cause)
	return nil
}

// commitErased returns the number of rows that the index did not hide yet.
func (x *index) commitErased(ctx context.Context, records []client.PurgeRecord) (uint64, error) {
	var entries []erasure.Entry
	for i := range records {
		erased, err := erasedEntries(&records[i])
		if err != nil {
			return 0, err
		}
		entries = append(entries, erased...)
	}
	commit, err := erasure.Prepare(ctx, x.Catalog, entries)
	if err != nil {
		return 0, err
	}
	if commit.Rows == 0 {
		return 0, nil
	}
	_, err = x.Catalog.UpdateState(ctx, commit.Changes...)
	return commit.Rows, err
}

func erasedEntries(r *client.PurgeRecord) (entries []erasure.Entry, _ error) {
	for _, rows := range r.Erased {
		e := erasure.Entry{Chain: segment.Chain{Epoch: rows.Epoch, Shard: rows.Shard}, Stream: erasure.TagOf(r.Stream), Restored: rows.Restored}
		if err := e.Seqs.UnmarshalText([]byte(rows.Seqs)); err != nil {
			return nil, fmt.Errorf("%w: the erased rows of %q are unreadable: %w", client.ErrAnswer, r.Stream, err)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// hasErasedCopies reports whether rows were erased from a copy that an undelete made after the
// snapshot. Their originals have other positions, so the snapshot's cannot be told from the rest.
func (s *savedStream) hasErasedCopies(r *client.PurgeRecord, m *backup.Manifest) (bool, error) {
	var last segment.Pos // another deployment's positions cannot be compared
	if r.Deployment == m.Deployment {
		last = segment.Pos(s.Last)
	}
	entries, err := erasedEntries(r)
	return slices.ContainsFunc(entries, func(e erasure.Entry) bool {
		return e.Restored && last.Less(segment.Pos{Epoch: e.Chain.Epoch, Seq: e.Seqs.Last()})
	}), err
}
