package localtier

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

const (
	// yieldTime is far more than a new owner needs to place its fence.
	yieldTime = 10 * time.Second
	// termCheckLimit is short, so that one dead connection does not prolong the pause.
	termCheckLimit = 500 * time.Millisecond
	termCheckPause = 100 * time.Millisecond
)

// checkPosition fails unless a slot that was just created is the first ever at its position. It also reads the witness.
func checkPosition(ctx context.Context, env *shardenv.Env, at segment.ID, successor *successorWatch) error {
	if err := checkNotCondemned(ctx, env, at); err != nil {
		return err
	}
	// This comes second, because a rebuild can move the head back. The witness shows that rebuild first.
	return successor.observe(ctx)
}

// checkNotCondemned must follow the upload. A head is written before any slot that it covers is deleted, moves back
// only in a rebuild, and is never deleted. So if the upload has recreated a deleted key, the head now covers that position.
func checkNotCondemned(ctx context.Context, env *shardenv.Env, at segment.ID) error {
	head, err := witness.ReadHead(ctx, env.Bucket.Set.First(), env.Chain)
	if err != nil {
		return err
	}
	if head != nil && at < head.Condemned {
		return fmt.Errorf("position %d of chain %s: %w", at, env.Chain, errVanished)
	}
	return nil
}

// successorWatch lets a new owner win the race for its fence. That writer advances the witness after each race
// that it loses. No safety rule depends on it.
type successorWatch struct {
	*shardenv.Env
	last    *witness.Mark // nil before the first check, and after a pause that has run out
	changed bool
}

func (w *successorWatch) observe(ctx context.Context) error {
	mark, err := w.Witness.InBucket(ctx)
	if err != nil {
		return err
	}
	if w.last != nil && *w.last != mark {
		w.changed = true
	}
	w.last = &mark
	return nil
}

// yieldIfSeen pauses if another process has used the catalog, until the catalog confirms this writer's term.
func (w *successorWatch) yieldIfSeen(ctx context.Context) {
	if !w.changed {
		return
	}
	w.changed = false
	delays := w.Delays()
	for end := time.Now().Add(delays.ForBoth(yieldTime)); time.Now().Before(end); {
		if latency.Within(ctx, delays.ForCatalog(termCheckLimit), w.checkTerm) == nil || !pause(ctx, termCheckPause) {
			return
		}
	}
	w.last = nil
}

// checkTerm compares the witness first, because a former primary still has this term.
func (w *successorWatch) checkTerm(ctx context.Context) error {
	if err := w.Witness.Recheck(ctx); err != nil {
		return err
	}
	row, err := w.Catalog.Chain(ctx, w.Chain)
	if err != nil {
		return err
	}
	if row.Term != w.Term() {
		return ErrFenced
	}
	return nil
}
