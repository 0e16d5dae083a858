package selection

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Streams selects streams. The scan neither downloads nor verifies the published rows of others,
// but it does yield their mirrored rows. It must not have a limit.
type Streams interface {
	Has(stream string) bool
	// Each calls f for the selected streams in the catalog.
	Each(ctx context.Context, f func(*catalog.Stream)) error
	// Advance is called before a published row is yielded, with the stream's first live seq in the
	// row's epoch as the scan knows it, or 0. An error ends the scan.
	Advance(stream string, row segment.Pos, live segment.Seq) error
}
