package undelete

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// clockSlack covers the difference between the clocks of the catalog and of the backup.
const clockSlack = time.Minute

const askAdvice = "check that --server names a running writer of this release, and the token's scopes"

// findPurged returns a refusal for each stream whose saved rows the deployment has purged, or may have, or that an erasure could not search.
func (j *job) findPurged(ctx context.Context, target *client.Client, x *index, saved []savedStream) (map[string]error, error) {
	refusals := map[string]error{}
	if j.IncludePurged {
		return refusals, nil
	}
	names := make([]string, len(saved))
	for i := range saved {
		names[i] = saved[i].Name
	}
	records, err := target.Purges(ctx, names)
	if err != nil {
		return nil, cannotCheck(err, askAdvice)
	}
	m := x.manifest
	since := m.Began.Add(-clockSlack)
	known, err := erasure.LoadSearches(ctx, x.Catalog)
	if err != nil {
		return nil, err
	}
	var forgotten []string
	for i, r := range records {
		erasedCopies, err := saved[i].hasErasedCopies(&r, m)
		if err != nil {
			return nil, err
		}
		unsearched, err := x.whyUnsearched(ctx, &r, known)
		if err != nil {
			return nil, err
		}
		purged, err := saved[i].beginsBefore(ctx, segment.Pos(r.PurgedBefore))
		switch {
		case err != nil:
			return nil, readError(origin{snapshot: m.ID}, err)
		case purged:
			refusals[r.Stream] = fmt.Errorf("%w: the deployment has purged the rows of %q, or they were deleted while an earlier purge of it was pending; "+
				"to bring them back anyway, pass --include-purged", ErrPurged, r.Stream)
		case r.CompleteSince.After(since):
			refusals[r.Stream] = mayBePurged(r.Stream, "the deployment has purged more streams since the snapshot than it remembers")
		case r.ErasuresCompleteSince.After(since):
			refusals[r.Stream] = mayBeErased(r.Stream, "the deployment no longer remembers which rows an erasure after the snapshot searched, or release 0.7.0 ran it")
		case erasedCopies:
			refusals[r.Stream] = mayBeErased(r.Stream, "rows were erased after an undelete had given them new positions")
		case r.LastCopyErasure.After(since):
			refusals[r.Stream] = mayBeErased(r.Stream, "rows were erased from a copy that an undelete had made, perhaps of this stream")
		case unsearched != "":
			refusals[r.Stream] = mayBeErased(r.Stream, unsearched)
		case r.Created.IsZero() || r.Created.After(m.Finished):
			forgotten = append(forgotten, r.Stream)
		}
	}
	return refusals, addUnrecorded(ctx, target, since, forgotten, refusals)
}

// addUnrecorded covers the purges that leave no record: those of release 0.6.0, and that of a prefix whose
// streams were already forgotten. Both erase the name from earlier events, so a delete's event that
// still has the name rules them out.
func addUnrecorded(ctx context.Context, target *client.Client, since time.Time, forgotten []string, refusals map[string]error) error {
	if len(forgotten) == 0 {
		return nil
	}
	h, err := readDeletes(ctx, target, since)
	if err != nil {
		return cannotCheck(err, "the deployment has forgotten a stream, so this needs a token that may read its events")
	}
	for _, name := range forgotten {
		if h.mayHidePurge && !h.deleted[name] {
			refusals[name] = mayBePurged(name, "the deployment has forgotten it, and the events since the snapshot do not rule out a purge")
		}
	}
	return nil
}

func cannotCheck(cause error, next string) error {
	return fmt.Errorf("cannot check whether the rows were purged or erased: %w\nNothing was copied; %s, or skip the check with --include-purged", cause, next)
}

func mayBePurged(name, why string) error {
	return fmt.Errorf("%w: %q may have been purged, because %s; if you know that it was not, pass --include-purged", ErrPurged, name, why)
}

func mayBeErased(name, why string) error {
	return fmt.Errorf("%w: erased rows of %q could return, because %s; choose a later snapshot, or pass --include-purged and repeat those erasures on the copy", ErrErased, name, why)
}

// beginsBefore reports whether the stream's first row precedes a position.
func (s *savedStream) beginsBefore(ctx context.Context, pos segment.Pos) (bool, error) {
	if segment.Pos(s.Last).Less(pos) {
		return true, nil
	}
	if !segment.Pos(s.LiveFrom).Less(pos) {
		return false, nil
	}
	for row, err := range s.source.Rows(ctx, s.Name, client.ReadOptions{Limit: 1}) {
		if err != nil {
			return false, err
		}
		return row.Pos().Less(pos), nil
	}
	return false, nil
}

// deleteHistory sums up the events of deletes.
type deleteHistory struct {
	deleted map[string]bool // by name, without a purge
	// mayHidePurge means that an event has lost its name to a purge, or that some events have been removed.
	mayHidePurge bool
	old          map[string]int // by kind, the events among those of which the catalog keeps only some
}

func readDeletes(ctx context.Context, target *client.Client, since time.Time) (*deleteHistory, error) {
	h := &deleteHistory{deleted: map[string]bool{}, old: map[string]int{}}
	var newest int64
	for before := int64(0); ; {
		var page httpapi.EventPage
		if err := target.Events(ctx, before, httpapi.MaxPage, &page); err != nil {
			return nil, err
		}
		for _, e := range page.Events {
			newest = max(newest, e.ID)
			if !e.Time.Before(since) {
				h.add(e, e.ID <= newest-catalog.AuditKept)
			}
		}
		if page.Next == 0 || page.Events[len(page.Events)-1].Time.Before(since) {
			return h, nil
		}
		before = page.Next
	}
}

func (h *deleteHistory) add(e httpapi.Event, old bool) {
	if e.Kind != "delete" && e.Kind != "delete-prefix" {
		return
	}
	if old {
		h.old[e.Kind]++
	}
	// The journal's copy of an event can have another placeholder.
	purged := e.Subject == journal.PurgedName || strings.Contains(e.Detail, journal.PurgedVerb)
	h.mayHidePurge = h.mayHidePurge || purged || h.old[e.Kind] >= streambatch.IncidentsKept
	if e.Kind == "delete" && !purged {
		h.deleted[e.Subject] = true
	}
}
