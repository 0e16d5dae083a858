package journal

import (
	"context"
	"strconv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// unlinkedPrefix has one state record for each stored change entry that no other names yet.
// There are several only after concurrent changes.
const unlinkedPrefix = statetable.Journal + "unlinked/"

// writeLinked writes an entry whose loss a rebuild will notice: the witness names it at first, and
// then the next linked entry. Entry numbers have gaps, so they cannot show a loss.
func (j *Journal) writeLinked(ctx context.Context, fill func(*entry) error) error {
	var id witness.Entry
	var missedVersion int64
	var changes []catalog.StateChange
	awaitMark := func() {}
	err := j.write(ctx, false, func(e *entry) error {
		page, err := j.cat.ListState(ctx, unlinkedPrefix, "", pageSize)
		if err != nil {
			return err
		}
		for _, r := range page.Records {
			if r.Key == missedEventsKey {
				e.missedEvents, missedVersion = true, r.Version
			}
			if n, err := strconv.ParseUint(r.Key[len(unlinkedPrefix):], 10, 64); err == nil {
				e.after, changes = append(e.after, n), append(changes, catalog.StateChange{Key: r.Key, Expect: catalog.AnyVersion, Delete: true})
			}
		}
		id = e.id
		if err := fill(e); err != nil {
			return err
		}
		awaitMark = j.witness.Prefetch(ctx) // during the upload of the entry
		return nil
	})
	awaitMark()
	if err != nil || id == (witness.Entry{}) {
		return err
	}
	// A crash before both steps below leaves an entry that nothing names. Its change was not acknowledged.
	own := catalog.StateChange{Key: unlinkedPrefix + strconv.FormatUint(id.Number, 10), Expect: catalog.AnyVersion}
	if _, err := j.cat.UpdateState(ctx, append([]catalog.StateChange{own}, changes...)...); err != nil {
		return err
	}
	if missedVersion != 0 {
		// A record that remains only makes the next entry repeat the events.
		_, _ = j.cat.UpdateState(ctx, catalog.StateChange{Key: missedEventsKey, Expect: missedVersion, Delete: true})
	}
	return j.witness.Record(ctx, id)
}
