package cleaner

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// IsCompacted reports whether a stream object belongs to a compacted topic. Tail-fill leaves those
// alone: it would copy values several times that the next cleaning removes.
func IsCompacted(ctx context.Context, cat catalog.Catalog, key string) (bool, error) {
	k, _ := segment.ParseKey(key) // the settler reports an invalid one
	if k.StreamHash != "" {
		refs, err := cat.Liveness(ctx, key)
		if len(refs) == 0 {
			return false, err
		}
		k.Stream = refs[0].Stream
	}
	if topic.PrefixOf(k.Stream) == "" {
		return false, nil
	}
	prefix, err := topic.LoadPrefix(ctx, cat)
	name, _, ok := prefix.Parse(k.Stream)
	if ok && err == nil {
		_, ok, err = prefix.LoadCompacted(ctx, cat, name)
	}
	return ok, err
}
