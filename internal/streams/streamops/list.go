package streamops

import (
	"context"
	"errors"
	"strings"

	"github.com/strandline/strandline/catalog"
)

// StreamLister is the part of the catalog that EachStream needs.
type StreamLister interface {
	Stream(ctx context.Context, name string) (catalog.Stream, error)
	Streams(ctx context.Context, after string, limit int) ([]catalog.Stream, error)
}

// EachStream calls f for the streams with a prefix, by name. The catalog lists the names after a
// given one, so the prefix itself is looked up separately.
func EachStream(ctx context.Context, cat StreamLister, prefix, after string, f func(*catalog.Stream) (more bool, err error)) error {
	if after < prefix {
		after = prefix
		if prefix != "" {
			st, err := cat.Stream(ctx, prefix)
			if err == nil {
				var more bool
				if more, err = f(&st); err == nil && !more {
					return nil
				}
			}
			if err != nil && !errors.Is(err, catalog.ErrNotFound) {
				return err
			}
		}
	}
	for {
		page, err := cat.Streams(ctx, after, deleteBatchSize)
		if err != nil {
			return err
		}
		for i := range page {
			if !strings.HasPrefix(page[i].Name, prefix) {
				return nil
			}
			if more, err := f(&page[i]); err != nil || !more {
				return err
			}
			after = page[i].Name
		}
		if len(page) < deleteBatchSize {
			return nil
		}
	}
}

// EachLiveStream is EachStream without the streams that have no live row.
func EachLiveStream(ctx context.Context, cat catalog.Catalog, prefix, after string, f func(*catalog.Stream) (more bool, err error)) error {
	for {
		page, err := cat.LiveStreams(ctx, prefix, after, batchSize)
		if err != nil {
			return err
		}
		for i := range page {
			if more, err := f(&page[i]); err != nil || !more {
				return err
			}
			after = page[i].Name
		}
		if len(page) < batchSize {
			return nil
		}
	}
}
