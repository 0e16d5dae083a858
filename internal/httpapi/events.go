package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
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
	err := health.EachEvent(ctx, cat, before, max(limit, DefaultPage), func(r catalog.AuditRow) (more bool) {
		if len(page.Events) == limit {
			page.Next = page.Events[limit-1].ID
			return false
		}
		page.Events = append(page.Events, Event{r.Seq, r.Time.UTC(), r.Kind, r.Subject, r.Detail})
		return true
	})
	return page, err
}

func eventPageOf(q url.Values) (before int64, limit int, _ error) {
	limit, err := limitOf(q.Get("limit"), DefaultPage, MaxPage)
	if err != nil {
		return 0, 0, err
	}
	before, err = strconv.ParseInt(cmp.Or(q.Get("before"), "0"), 10, 64)
	if err != nil || before < 0 {
		return 0, 0, fmt.Errorf("%w: before=%.64q: use an event ID", broker.ErrInvalid, q.Get("before"))
	}
	return before, limit, nil
}

func (s *server) events(r *http.Request, cat catalog.Catalog) (EventPage, error) {
	before, limit, err := eventPageOf(r.URL.Query())
	if err != nil {
		return EventPage{}, err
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
