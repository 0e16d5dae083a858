package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// TrimOptions of TrimWith and TrimBeforeWith.
type TrimOptions struct {
	// Purge removes the stream's trimmed rows from storage in about three read graces, and returns a receipt.
	Purge bool
	// Reference is stored in the receipt. It needs Purge.
	Reference string
}

// TrimWith is Trim with options.
func (c *Client) TrimWith(ctx context.Context, stream, below string, o TrimOptions) (Trimmed, error) {
	return c.trim(ctx, stream, map[string]string{"below": below}, o)
}

// TrimBeforeWith is TrimBefore with options.
func (c *Client) TrimBeforeWith(ctx context.Context, stream string, t time.Time, o TrimOptions) (Trimmed, error) {
	before, err := t.UTC().MarshalText()
	if err != nil {
		return Trimmed{}, fmt.Errorf("trim %q: %w", stream, err)
	}
	return c.trim(ctx, stream, map[string]string{"before": string(before)}, o)
}

func (c *Client) trim(ctx context.Context, stream string, body map[string]string, o TrimOptions) (Trimmed, error) {
	q := &call{
		op: "trim " + strconv.Quote(stream), method: http.MethodPost, path: "/v1/streams/" + segmentOf(stream) + "/trim",
		place: appendsOf(stream), repeat: true, header: http.Header{"Content-Type": {"application/json"}},
		query: DeleteOptions{Purge: o.Purge, Reference: o.Reference}.query(),
	}
	var err error
	if q.body, err = json.Marshal(body); err != nil {
		return Trimmed{}, fmt.Errorf("%s: %w", q.op, err)
	}
	return document[Trimmed](ctx, c, q)
}
