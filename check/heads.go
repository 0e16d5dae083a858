package check

import (
	"context"

	"github.com/strandline/strandline/internal/witness"
)

// heads refuses a stale catalog, under which live objects would look leaked (03 §0).
func (w *walk) heads(ctx context.Context) error { return witness.Verify(ctx, w.cat, w.classes) }
