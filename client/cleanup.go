package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/strandline/strandline/segment"
)

// DeleteOptions of DeletePrefix.
type DeleteOptions struct {
	// DryRun only counts the streams.
	DryRun bool
	// Purge applies Client.Purge to each stream, including those that are already deleted.
	Purge bool
}

// PrefixDeleted is the result of DeletePrefix.
type PrefixDeleted struct {
	Prefix  string   `json:"prefix"`
	Streams int      `json:"streams"`
	Sample  []string `json:"sample"` // the first ten names
	DryRun  bool     `json:"dry_run,omitempty"`
	Purging bool     `json:"purging,omitempty"`
	// SkippedShards had no reachable writer. Rows that were only on its disk are not deleted.
	SkippedShards []segment.Shard `json:"skipped_shards,omitempty"`
}

// DeletePrefix permanently deletes all streams whose name starts with prefix, which must not be
// empty. It is not atomic: after an error, call it again to delete the rest.
func (c *Client) DeletePrefix(ctx context.Context, prefix string, o DeleteOptions) (PrefixDeleted, error) {
	return document[PrefixDeleted](ctx, c, &call{
		op: "delete prefix " + strconv.Quote(prefix), method: http.MethodDelete, path: "/v1/streams", place: anywhere,
		query: url.Values{"prefix": {prefix}, "dry_run": {strconv.FormatBool(o.DryRun)}, "purge": {strconv.FormatBool(o.Purge)}},
	})
}

// TrimBefore permanently deletes a stream's rows up to the first whose timestamp is t or later.
// That row and all rows after it are kept, whatever their timestamps.
func (c *Client) TrimBefore(ctx context.Context, stream string, t time.Time) (Trimmed, error) {
	q := &call{
		op: "trim " + strconv.Quote(stream), method: http.MethodPost, path: "/v1/streams/" + segmentOf(stream) + "/trim",
		place: appendsOf(stream), repeat: true, header: http.Header{"Content-Type": {"application/json"}},
	}
	var err error
	if q.body, err = json.Marshal(map[string]time.Time{"before": t.UTC()}); err != nil {
		return Trimmed{}, fmt.Errorf("%s: %w", q.op, err)
	}
	return document[Trimmed](ctx, c, q)
}
