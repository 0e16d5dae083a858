package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/strandline/strandline/segment"
)

// DeleteOptions of DeletePrefix and DeleteWith.
type DeleteOptions struct {
	// DryRun only counts the streams.
	DryRun bool
	// Purge applies Client.Purge to each stream, including those that are already deleted.
	Purge bool
	// Force takes over the shard of a writer that cannot be reached, instead of waiting for another
	// writer or failing with ErrUnpublished. The result lists those shards. As in any takeover, the old
	// writer's unpublished AckLocal rows are quarantined, including those of other streams.
	Force bool
	// Reference is stored in the receipt, which can then be found by it. It needs Purge.
	Reference string
}

func (o DeleteOptions) query() url.Values {
	q := url.Values{}
	for name, on := range map[string]bool{"dry_run": o.DryRun, "purge": o.Purge, "force": o.Force} {
		if on { // an older server refuses a parameter that it does not know
			q.Set(name, "true")
		}
	}
	if o.Reference != "" {
		q.Set("reference", o.Reference)
	}
	return q
}

// DeleteWith is Delete with options. It returns the stream's shard if o.Force took it over.
func (c *Client) DeleteWith(ctx context.Context, stream string, o DeleteOptions) (_ Trimmed, skipped []segment.Shard, _ error) {
	got, err := document[struct {
		Trimmed
		Skipped []segment.Shard `json:"skipped_shards"`
	}](ctx, c, &call{
		op: "delete " + strconv.Quote(stream), method: http.MethodDelete, path: "/v1/streams/" + segmentOf(stream),
		place: appendsOf(stream), query: o.query(),
	})
	return got.Trimmed, got.Skipped, err
}

// PrefixDeleted is the result of DeletePrefix.
type PrefixDeleted struct {
	Prefix  string   `json:"prefix"`
	Streams int      `json:"streams"`
	Sample  []string `json:"sample"` // the first ten names
	DryRun  bool     `json:"dry_run,omitempty"`
	Purging bool     `json:"purging,omitempty"`
	// Receipt is the ID of the purge's receipt. It is empty below format level 0.7.0.
	Receipt string `json:"receipt,omitempty"`
	// LimitedTo has the covered prefixes, if the token covers only a part of Prefix. A purge's receipt then ends as partial.
	LimitedTo []string `json:"limited_to,omitempty"`
	// SkippedShards had no reachable writer. A dry run omits their unpublished rows, and Force has taken them over.
	SkippedShards []segment.Shard `json:"skipped_shards,omitempty"`
}

// DeletePrefix permanently deletes all streams whose name starts with prefix, which must not be
// empty. It is not atomic: after an error, call it again to delete the rest.
func (c *Client) DeletePrefix(ctx context.Context, prefix string, o DeleteOptions) (PrefixDeleted, error) {
	query := o.query()
	query.Set("prefix", prefix)
	return document[PrefixDeleted](ctx, c, &call{
		op: "delete prefix " + strconv.Quote(prefix), method: http.MethodDelete, path: "/v1/streams", place: anywhere, query: query,
	})
}

// TrimBefore permanently deletes a stream's rows up to the first whose timestamp is t or later.
// That row and all rows after it are kept, whatever their timestamps.
func (c *Client) TrimBefore(ctx context.Context, stream string, t time.Time) (Trimmed, error) {
	return c.TrimBeforeWith(ctx, stream, t, TrimOptions{})
}
