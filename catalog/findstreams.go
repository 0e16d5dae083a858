package catalog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/strandline/strandline/segment"
)

// StreamGetter looks up one stream. Every Catalog is one.
type StreamGetter interface {
	Stream(ctx context.Context, name string) (Stream, error)
}

// streamFinder is a catalog that can look up many streams in one query.
type streamFinder interface {
	FindStreams(ctx context.Context, names []string) ([]Stream, error)
}

// FindStreams returns the streams with the given distinct names, in any order, and omits
// names that do not exist. It uses c's own FindStreams method if there is one.
func FindStreams(ctx context.Context, c StreamGetter, names []string) ([]Stream, error) {
	if f, ok := c.(streamFinder); ok {
		return f.FindStreams(ctx, names)
	}
	out := make([]Stream, 0, len(names))
	for _, name := range names {
		switch s, err := c.Stream(ctx, name); {
		case err == nil:
			s.Name = name
			out = append(out, s)
		case !errors.Is(err, ErrNotFound):
			return nil, fmt.Errorf("stream %q: %w", name, err)
		}
	}
	return out, nil
}

// Trims maps a stream to its first seq in one epoch that no trim or delete has removed.
// It is a cache: clear it to see later trims.
type Trims map[string]segment.Seq

// maxTrims bounds the streams that Trims keeps from one Load to the next.
const maxTrims = 50_000

// Load makes sure that t has an entry for each of names, which may repeat. It may drop other
// entries. A stream that the catalog does not know has never been trimmed.
func (t Trims) Load(ctx context.Context, c StreamGetter, epoch segment.Epoch, names []string) error {
	if len(t) > maxTrims {
		clear(t)
	}
	var missing []string
	for _, name := range names {
		if _, ok := t[name]; !ok {
			t[name], missing = 0, append(missing, name)
		}
	}
	for page := range slices.Chunk(missing, MaxPage) {
		streams, err := FindStreams(ctx, c, page)
		if err != nil {
			clear(t)
			return fmt.Errorf("look up trimmed streams: %w", err)
		}
		for i := range streams {
			switch s := &streams[i]; {
			case s.LiveFrom.Epoch == epoch:
				t[s.Name] = s.LiveFrom.Seq
			case s.LiveFrom.Epoch > epoch:
				t[s.Name] = math.MaxUint64
			}
		}
	}
	return nil
}
