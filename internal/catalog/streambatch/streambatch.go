package streambatch

import (
	"context"
	"errors"
	"strings"

	"github.com/strandline/strandline/catalog"
)

// Lister is the part of a catalog.Catalog that LiveStreams needs.
type Lister interface {
	catalog.StreamGetter
	Streams(ctx context.Context, after string, limit int) ([]catalog.Stream, error)
	Plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error)
}

// Walker is the part of a catalog.Catalog that WalkStreams and ResolveTeardowns need.
type Walker interface {
	WalkStream(ctx context.Context, streamID int64, limit int) (catalog.WalkPage, error)
	Resolve(ctx context.Context, m catalog.MarkerRef) error
}

// Catalog has the methods that the functions look for.
type Catalog interface {
	LiveStreams(ctx context.Context, prefix, after string, limit int) ([]catalog.Stream, error)
	batchWalker
}

type batchWalker interface {
	WalkStreams(ctx context.Context, ids []int64, limit int) (map[int64]catalog.WalkPage, error)
	ResolveTeardowns(ctx context.Context, markers []catalog.MarkerRef) error
}

// LiveStreams pages by name through the streams with a prefix that have a row which no delete,
// trim or watermark has removed. Only the last page is short.
func LiveStreams(ctx context.Context, c Lister, prefix, after string, limit int) (live []catalog.Stream, err error) {
	if b, ok := c.(Catalog); ok {
		return b.LiveStreams(ctx, prefix, after, limit)
	}
	var page []catalog.Stream
	if after < prefix {
		after = prefix
		if page, err = catalog.FindStreams(ctx, c, []string{prefix}); err != nil {
			return nil, err
		}
	}
	for {
		for _, s := range page {
			if !strings.HasPrefix(s.Name, prefix) || len(live) == catalog.PageSize(limit) {
				return live, nil
			}
			if after = s.Name; s.Last.Less(s.LiveFrom) {
				continue
			}
			plan, err := c.Plan(ctx, catalog.PlanRequest{Stream: s.Name, Limit: 1})
			if err != nil && !errors.Is(err, catalog.ErrNotFound) {
				return nil, err
			}
			if len(plan.Refs) > 0 {
				live = append(live, s)
			}
		}
		if page, err = c.Streams(ctx, after, limit); err != nil || len(page) == 0 {
			return live, err
		}
	}
}

// WalkStreams is WalkStream for distinct streams. It omits those that do not exist.
func WalkStreams(ctx context.Context, c Walker, ids []int64, limit int) (map[int64]catalog.WalkPage, error) {
	if b, ok := c.(batchWalker); ok {
		return b.WalkStreams(ctx, ids, limit)
	}
	pages := make(map[int64]catalog.WalkPage, len(ids))
	for _, id := range ids {
		switch page, err := c.WalkStream(ctx, id, limit); {
		case err == nil:
			pages[id] = page
		case !errors.Is(err, catalog.ErrNotFound):
			return nil, err
		}
	}
	return pages, nil
}

// ResolveTeardowns is Resolve for teardown markers. An error can leave some of them resolved.
func ResolveTeardowns(ctx context.Context, c Walker, markers []catalog.MarkerRef) error {
	if b, ok := c.(batchWalker); ok {
		return b.ResolveTeardowns(ctx, markers)
	}
	for _, m := range markers {
		if err := c.Resolve(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// Planner is the part of a catalog.Catalog that PlanStreams needs.
type Planner interface {
	Plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error)
}

type batchPlanner interface {
	PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error)
}

// PlanStreams returns a plan for each request. That of a stream that does not exist is zero.
func PlanStreams(ctx context.Context, c Planner, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	if b, ok := c.(batchPlanner); ok && len(requests) > 1 {
		return b.PlanStreams(ctx, requests)
	}
	plans := make([]catalog.Plan, len(requests))
	for i, r := range requests {
		if plan, err := c.Plan(ctx, r); err == nil {
			plans[i] = plan
		} else if !errors.Is(err, catalog.ErrNotFound) {
			return nil, err
		}
	}
	return plans, nil
}

// EventLog is the part of a catalog.Catalog that AuditAll needs.
type EventLog interface {
	Audit(ctx context.Context, kind, subject, detail string) error
}

type batchEventLog interface {
	AuditAll(ctx context.Context, events []catalog.AuditRow) error
}

// AuditAll is Audit for each event's kind, subject and detail. An error can leave some of them stored.
// The three catalogs also keep an event's time, unless it is zero.
func AuditAll(ctx context.Context, c EventLog, events []catalog.AuditRow) error {
	needsBatch := len(events) > 1 || len(events) == 1 && !events[0].Time.IsZero()
	if b, ok := c.(batchEventLog); ok && needsBatch {
		return b.AuditAll(ctx, events)
	}
	for _, e := range events {
		if err := c.Audit(ctx, e.Kind, e.Subject, e.Detail); err != nil {
			return err
		}
	}
	return nil
}
