package catalog

import "context"

// Batcher has the operations on many streams or events.
type Batcher interface {
	// FindStreams returns the streams with the given distinct names, in any order, and omits
	// names that do not exist.
	FindStreams(ctx context.Context, names []string) ([]Stream, error)
	// LiveStreams pages by name through the streams with a prefix that have a row which no delete,
	// trim or watermark has removed. Only the last page is short.
	LiveStreams(ctx context.Context, prefix, after string, limit int) ([]Stream, error)
	// PlanStreams returns a plan for each request. That of a stream that does not exist is zero.
	PlanStreams(ctx context.Context, requests []PlanRequest) ([]Plan, error)
	// TrimStreams is TrimStream or DeleteStream for up to MaxPage distinct streams, in one
	// transaction. It returns them in the order of cuts.
	TrimStreams(ctx context.Context, cuts []StreamCut) ([]Stream, error)
	// WalkStreams is WalkStream for distinct streams. It omits those that do not exist.
	WalkStreams(ctx context.Context, ids []int64, limit int) (map[int64]WalkPage, error)
	// ResolveTeardowns is Resolve for teardown markers. An error can leave some of them resolved.
	ResolveTeardowns(ctx context.Context, markers []MarkerRef) error
	// AuditAll is Audit for each event's kind, subject and detail. It also keeps an event's time,
	// unless that is zero.
	AuditAll(ctx context.Context, events []AuditRow) error
}
