package broker

import (
	"context"
	"fmt"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// Usage sums what the caller's streams store. It reads only the catalog.
func (s *Session) Usage(ctx context.Context, q health.UsageQuery) (*health.Usage, error) {
	r, err := s.rightsWithin(access.View, q.Prefix)
	if err != nil {
		return nil, err
	}
	if !utf8.ValidString(q.Prefix) {
		return nil, fmt.Errorf("%w: the prefix %.64q must be UTF-8", ErrInvalid, q.Prefix)
	}
	if err := s.Stale(); err != nil {
		return nil, err
	}
	topics, err := topic.LoadPrefix(ctx, s.catalog)
	if err != nil {
		return nil, err
	}
	sizes := s.streams
	if sizes == nil {
		sizes = streamops.New(s.catalog, nil, nil)
	}
	u, err := health.ReadUsage(ctx, sizes, q, r.Streams.Within(q.Prefix), topics)
	if err != nil {
		return nil, err
	}
	u.Limited = r.Limited()
	if q.Prefix != "" || u.Limited {
		return u, nil
	}
	if u.Bucket, err = health.ReadBucketUsage(ctx, s.catalog, u.Total.Stored); err != nil {
		return nil, err
	}
	u.Requests, err = s.Requests(ctx)
	return u, err
}

// Requests estimates the cost of the deployment's bucket requests. It reads only the catalog.
func (s *Session) Requests(ctx context.Context) (*health.Requests, error) {
	if err := s.Authorize(access.View); err != nil {
		return nil, err
	}
	return health.ReadRequests(ctx, s.catalog, s.opts.Process.Requests)
}
