package erasure

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// FindTagged returns the streams with some tags, by name. Erasures store no names, so it lists every stream.
func FindTagged(ctx context.Context, cat catalog.Catalog, wanted func(Tag) bool) (found []catalog.Stream, _ error) {
	for after := ""; ; {
		page, err := cat.Streams(ctx, after, catalog.MaxPage)
		if err != nil {
			return nil, fmt.Errorf("list the streams: %w", err)
		}
		if len(page) == 0 {
			return found, nil
		}
		for i := range page {
			if wanted(TagOf(page[i].Name)) {
				found = append(found, page[i])
			}
		}
		after = page[len(page)-1].Name
	}
}
