package broker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/server/health"
)

func TestStatusWithSlowDependencies(t *testing.T) {
	for name, c := range map[string]struct {
		query, get           time.Duration
		first                string
		incomplete, responds bool
	}{
		"idle, slow bucket": {get: 2 * time.Second, first: "bucket is slow:"},
		"hung bucket":       {get: time.Hour, first: "bucket is slow or unreachable"},
		"slow catalog":      {query: time.Second, first: "incomplete", incomplete: true, responds: true},
		"hung catalog":      {query: time.Hour, first: "database did not respond", incomplete: true},
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 2, func(t *testing.T, x *sitetest.Site) {
				b := sitetest.Must(New(x.Node(nil), RoleCommand, Options{}))(t)
				x.QueryDelay.Store(int64(c.query))
				x.GetDelay.Store(int64(c.get))
				began := time.Now() // in virtual time
				report := sitetest.Must(b.As(Caller{}).Status(x.Counted(), StatusQuery{Probe: true, Partial: true}))(t)
				if took := time.Since(began); took > health.ReadTime || !strings.Contains(report.Problems[0].What, c.first) {
					t.Errorf("after %v: %s", took, report.Verdict())
				}
				if incomplete := report.Incomplete != nil; incomplete != c.incomplete {
					t.Fatalf("incomplete: %+v", report.Incomplete)
				}
				judgesUnread := report.Promise != nil || strings.Contains(report.Verdict(), "No auditor")
				if c.incomplete && (judgesUnread || report.Incomplete.CatalogResponds != c.responds) {
					t.Errorf("%+v: %s", report.Incomplete, report.Verdict())
				}
			})
		})
	}
}

// Programs that do not know the field "incomplete" would take the zeros of such a status for figures.
func TestStatusIsCompleteOrFailsByDefault(t *testing.T) {
	sitetest.Run(t, 2, func(t *testing.T, x *sitetest.Site) {
		session := sitetest.Must(New(x.Node(nil), RoleCommand, Options{}))(t).As(Caller{})
		x.QueryDelay.Store(int64(time.Second))
		report := sitetest.Must(session.Status(x.Counted(), StatusQuery{}))(t)
		if report.Incomplete != nil {
			t.Errorf("the status is incomplete: %+v", report.Incomplete)
		}
		ctx, cancel := context.WithTimeout(x.Counted(), health.ReadTime)
		defer cancel()
		if _, err := session.Status(ctx, StatusQuery{}); !errors.Is(err, catalog.ErrUnavailable) {
			t.Errorf("got %v after the caller's deadline, want an outage", err)
		}
	})
}
