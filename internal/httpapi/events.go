package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/server/access"
)

// Page sizes of events and objects.
const (
	DefaultPage = 100
	MaxPage     = 1000
)

// Event is a row of the catalog's audit table.
type Event struct {
	ID      int64     `json:"id"`
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Subject string    `json:"subject"`
	Detail  string    `json:"detail"`
}

// EventPage lists events, newest first.
type EventPage struct {
	Events []Event `json:"events"`
	// Next is the value of before for the next page, or 0 on the last one.
	Next int64 `json:"next,omitempty"`
}

// Events returns up to limit events with IDs below before, or the newest if before is 0.
func Events(ctx context.Context, cat catalog.Inspector, before int64, limit int) (EventPage, error) {
	page := EventPage{Events: []Event{}}
	oldest, err := cat.AuditRows(ctx, 0, 1)
	if err != nil || len(oldest) == 0 {
		return page, err
	}
	high, err := streambatch.LastEvent(ctx, cat)
	if err != nil {
		return page, err
	}
	if before > 0 {
		high = min(high, before-1)
	}
	// The table is read forwards and its IDs can have gaps, so step back one window at a time.
	// Old incidents can be millions of IDs apart, so the steps grow while their events fit into a window.
	window := max(limit, DefaultPage)
	for step := int64(window); high >= oldest[0].Seq; {
		low := max(0, high-step)
		rows, err := cat.AuditRows(ctx, low, window)
		if err != nil {
			return page, err
		}
		if len(rows) == window && rows[window-1].Seq < high {
			step /= 2
			continue
		}
		for _, r := range slices.Backward(rows) {
			if r.Seq > high {
				continue
			}
			if len(page.Events) == limit {
				page.Next = page.Events[limit-1].ID
				return page, nil
			}
			page.Events = append(page.Events, Event{r.Seq, r.Time.UTC(), r.Kind, r.Subject, r.Detail})
		}
		high = low
		step *= 2
	}
	return page, nil
}

func (s *server) events(r *http.Request, cat catalog.Catalog) (EventPage, error) {
	q := r.URL.Query()
	limit, err := limitOf(q.Get("limit"), DefaultPage, MaxPage)
	if err != nil {
		return EventPage{}, err
	}
	before, err := strconv.ParseInt(cmp.Or(q.Get("before"), "0"), 10, 64)
	if err != nil || before < 0 {
		return EventPage{}, fmt.Errorf("%w: before=%.64q: use an event ID", broker.ErrInvalid, q.Get("before"))
	}
	page, err := Events(r.Context(), cat, before, limit)
	if err != nil {
		return EventPage{}, err
	}
	caller := s.Stack.Users.For(s.Broker.As(broker.Caller{Token: access.Presented(r.Header["Authorization"])}))
	for i := range page.Events {
		if e := &page.Events[i]; !caller.MaySeeEvent(e.Kind) {
			e.Subject, e.Detail = "a user", "the details need an unlimited token with the scopes append,read,admin"
		}
	}
	return page, nil
}
