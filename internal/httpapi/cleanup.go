package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/broker"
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

func (s *server) removePrefix(w http.ResponseWriter, r *http.Request) (out prefixDeleted, err error) {
	q := r.URL.Query()
	var o streamops.DeleteOptions
	if o.DryRun, err = boolParam(q, "dry_run"); err != nil {
		return out, err
	}
	if o.Purge, err = boolParam(q, "purge"); err != nil {
		return out, err
	}
	out = prefixDeleted{Prefix: q.Get("prefix"), DryRun: o.DryRun, Purging: o.Purge && !o.DryRun}
	out.Deletion, out.SkippedShards, err = s.session(w, r).DeletePrefix(r.Context(), out.Prefix, o)
	return out, err
}

func trimBefore(w http.ResponseWriter, r *http.Request, session *broker.Session, text string) (out Trimmed, err error) {
	before, assumedUTC, err := timetext.ParseMoment(text, time.Now())
	noteAssumedUTC(w, assumedUTC)
	if err = cmp.Or(timetext.CheckCutoff(text), err); err != nil {
		return out, fmt.Errorf("%w: before=%.64q: %w", broker.ErrInvalid, text, err)
	}
	st, unchanged, err := session.TrimBefore(r.Context(), r.PathValue("stream"), before)
	return Trimmed{Stream: st.Name, LiveFrom: Position(st.LiveFrom), Unchanged: unchanged}, err
}
