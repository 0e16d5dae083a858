package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
)

// sameRequestTime is how far apart the events and the receipt of one request are taken to be at most.
const sameRequestTime = 10 * time.Second

// DeletesQuery selects a page of deletes.
type DeletesQuery struct {
	// Stream or Prefix selects the deletes that name such a stream, or a prefix that can cover one.
	Stream, Prefix string
	// Before is the previous page's Next.
	Before int64
	Limit  int
}

// DeletesPage is the response of GET /v1/deletes. The newest delete is first.
type DeletesPage struct {
	Time    time.Time      `json:"time"`
	Deletes []ListedDelete `json:"deletes"`
	Next    int64          `json:"next,omitempty"`
}

// Deletes lists the deletes that the events record, with the dates by which their rows leave the
// bucket. A limited token sees its own, and without their callers those that can cover its streams.
func (s *Session) Deletes(ctx context.Context, q DeletesQuery) (DeletesPage, error) {
	rights, err := s.rightsWithin(access.View, q.Prefix)
	if err == nil && q.Stream != "" {
		err = s.CheckStream(rights, access.View, q.Stream)
	}
	if err != nil {
		return DeletesPage{}, err
	}
	if q.Stream != "" && q.Prefix != "" {
		return DeletesPage{}, fmt.Errorf("%w: give either a stream or a prefix", ErrInvalid)
	}
	l := deleteListing{q: q, rights: rights, caller: s.requester(), page: DeletesPage{Deletes: []ListedDelete{}}}
	if l.topics, err = topic.LoadPrefix(ctx, s.catalog); err != nil {
		return DeletesPage{}, err
	}
	if err := health.EachEvent(ctx, s.catalog, q.Before, catalog.MaxPage, l.add); err != nil {
		return DeletesPage{}, fmt.Errorf("search the events for deletes: %w", err)
	}
	if err := l.addDates(ctx, s.catalog); err != nil {
		return DeletesPage{}, err
	}
	l.page.Deletes = joinByReceipt(l.page.Deletes)
	for i := range l.page.Deletes {
		l.redact(&l.page.Deletes[i])
	}
	return l.page, nil
}

// deleteListing is one call of Deletes.
type deleteListing struct {
	q      DeletesQuery
	rights access.Rights
	caller string
	topics topic.Prefix

	page DeletesPage
	// sawPurge includes purges that are not listed, because their receipts can cover deletes that are.
	sawPurge bool
}

func (l *deleteListing) add(e catalog.AuditRow) (more bool) {
	d, ok := deleteOf(e)
	l.sawPurge = l.sawPurge || d.Purge
	if !ok || !l.selects(&d) || !l.maySee(&d) || l.merge(&d) {
		return true
	}
	if len(l.page.Deletes) == l.q.Limit {
		l.page.Next = e.Seq + 1
		return false
	}
	l.page.Deletes = append(l.page.Deletes, d)
	return true
}

func (l *deleteListing) selects(d *ListedDelete) bool {
	wanted := streamSet{l.q.Prefix, true}
	if l.q.Stream != "" {
		wanted = streamSet{name: l.q.Stream}
	}
	streams, named := d.streams(l.topics)
	return wanted.name == "" || named && streams.overlaps(wanted)
}

func (l *deleteListing) isForeign(d *ListedDelete) bool {
	return l.rights.Limited() && d.By != l.caller
}

// maySee admits a prefix that is wider than the token's, because that reveals no other name.
func (l *deleteListing) maySee(d *ListedDelete) bool {
	streams, named := d.streams(l.topics)
	if !named {
		return !l.isForeign(d)
	}
	if streams.isPrefix {
		return len(l.rights.Streams.Within(streams.name)) > 0
	}
	return l.rights.Streams.Has(streams.name)
}

// redact follows Receipts, which shows a limited token only its own.
func (l *deleteListing) redact(d *ListedDelete) {
	if streams, named := d.streams(l.topics); named && !l.rights.Streams.Has(streams.name) {
		d.Streams = nil // it includes the streams of others
	}
	if l.isForeign(d) {
		d.By, d.ByOther = "", d.By != ""
		d.Receipt, d.Reference, d.Rows, d.RowsEstimated = "", "", nil, false
	}
}

// merge adds an event to a later one of the same prefix delete. Each writer records its own part.
func (l *deleteListing) merge(d *ListedDelete) (merged bool) {
	if d.Kind != eventDeletePrefix {
		return false
	}
	for i := range slices.Backward(l.page.Deletes) {
		later := &l.page.Deletes[i]
		alike := later.Kind == d.Kind && later.Name == d.Name && later.By == d.By
		if alike && d.started {
			return true
		}
		// Without the prefix, only joinByReceipt can tell the parts of one request from separate requests.
		if !alike || d.NameErased || later.Time.Sub(d.Time) > sameRequestTime {
			continue
		}
		if later.Purge == d.Purge && later.Streams != nil && d.Streams != nil {
			*later.Streams += *d.Streams
			later.Uncertain = later.Uncertain || d.Uncertain
			return true
		}
	}
	return false
}

// joinByReceipt joins the parts of a prefix delete that has lost its name. Of other deletes that
// share a receipt, only the newest keeps the receipt's count of rows.
func joinByReceipt(all []ListedDelete) []ListedDelete {
	joined, newest := all[:0], map[string]int{}
	for i := range all {
		d := all[i]
		at, shared := newest[d.Receipt]
		if !shared || d.Receipt == "" || d.Kind == eventErase {
			newest[d.Receipt] = len(joined)
			joined = append(joined, d)
			continue
		}
		later := &joined[at]
		// A repeated request shares the receipt too, and has counted the same streams.
		sameRequest := d.Kind == eventDeletePrefix && later.Time.Sub(d.Time) <= sameRequestTime
		if sameRequest && d.NameErased && later.NameErased && d.Streams != nil && later.Streams != nil {
			*later.Streams += *d.Streams
			continue
		}
		d.Rows, d.RowsEstimated = nil, false
		joined = append(joined, d)
	}
	return joined
}
