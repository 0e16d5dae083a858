package catalog

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/segment"
)

// StreamCut is one trim or delete in a batch.
type StreamCut struct {
	Name string
	// Below is the first position to keep. Delete ignores it and deletes all rows.
	Below  segment.Pos
	Delete bool
}

type batchTrimmer interface {
	TrimStreams(ctx context.Context, cuts []StreamCut) ([]Stream, error)
}

// TrimStreams is TrimStream or DeleteStream for up to MaxPage distinct streams, and returns them
// in the order of cuts. If c has its own TrimStreams method, the batch is one transaction.
// Otherwise an error can leave the first cuts applied.
func TrimStreams(ctx context.Context, c Trimmer, cuts []StreamCut) (out []Stream, err error) {
	if len(cuts) == 0 {
		return nil, nil
	}
	if b, ok := c.(batchTrimmer); ok {
		return b.TrimStreams(ctx, cuts)
	}
	out = make([]Stream, len(cuts))
	for i, cut := range cuts {
		if cut.Delete {
			out[i], err = c.DeleteStream(ctx, cut.Name)
		} else {
			out[i], err = c.TrimStream(ctx, cut.Name, cut.Below)
		}
		if err != nil {
			return nil, fmt.Errorf("stream %q: %w", cut.Name, err)
		}
	}
	return out, nil
}
