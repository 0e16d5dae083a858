package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/streamops"
	"github.com/strandline/strandline/internal/timetext"
	"github.com/strandline/strandline/segment"
)

// prefixDeleted is the response to a bulk delete.
type prefixDeleted struct {
	Prefix string `json:"prefix"`
	streamops.Deletion
	DryRun  bool `json:"dry_run,omitempty"`
	Purging bool `json:"purging,omitempty"`
	// SkippedShards had no reachable writer. Rows that were only on its disk are not deleted.
	SkippedShards []segment.Shard `json:"skipped_shards,omitempty"`
}

func (s *server) removePrefix(_ http.ResponseWriter, r *http.Request) (out prefixDeleted, err error) {
	q := r.URL.Query()
	var o streamops.DeleteOptions
	if o.DryRun, err = boolParam(q, "dry_run"); err != nil {
		return out, err
	}
	if o.Purge, err = boolParam(q, "purge"); err != nil {
		return out, err
	}
	out = prefixDeleted{Prefix: q.Get("prefix"), DryRun: o.DryRun, Purging: o.Purge && !o.DryRun}
	if err := streamops.CheckDeletePrefix(out.Prefix); err != nil {
		return out, err
	}
	if s.Trimmer == nil {
		return out, errNoTrimmer
	}
	// A dry run flushes too, so that it counts the same streams.
	if out.SkippedShards, err = s.flushAll(r, flushScope{all: true, skipUnserved: true}); err != nil {
		return out, fmt.Errorf("nothing was deleted, because a writer could not upload its pending rows: %w", err)
	}
	out.Deletion, err = s.Streams.DeletePrefix(r.Context(), out.Prefix, o)
	return out, err
}

func (s *server) trimBefore(ctx context.Context, w http.ResponseWriter, stream, text string) (out Trimmed, err error) {
	before, assumedUTC, err := timetext.ParseMoment(text, time.Now())
	noteAssumedUTC(w, assumedUTC)
	if err = cmp.Or(timetext.CheckCutoff(text), err); err != nil {
		return out, fmt.Errorf("%w: before=%.64q: %w", errBadRequest, text, err)
	}
	if s.Streams == nil {
		return out, errNoTrimmer
	}
	if err := s.preferOwner(ctx, stream); err != nil {
		return out, err
	}
	if _, err := s.flushed(ctx, stream); err != nil {
		return out, err
	}
	st, unchanged, err := s.Streams.TrimBefore(ctx, stream, before)
	return Trimmed{Stream: st.Name, LiveFrom: Position(st.LiveFrom), Unchanged: unchanged}, err
}
