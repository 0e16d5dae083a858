package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// PrefixRows yields the rows of all streams whose name starts with prefix, each stream in order. Of
// the options it takes Since, Until, Limit, the filters and Published, and then ends with ErrCut if a response is interrupted.
//
// It also takes Follow, Tail and From "now" instead of Until and Published, and then resumes by itself.
// A follow omits rows that are deleted before it reaches them; ConsumePrefix reports those.
func (c *Client) PrefixRows(ctx context.Context, prefix string, o ReadOptions) iter.Seq2[Row, error] {
	op := "read prefix " + strconv.Quote(prefix)
	if o.From != "" && o.From != FromNow || o.After != "" || o.To != "" || o.Offset != nil {
		return failing(fmt.Errorf("%s: %w: positions in From, After, Offset and To apply to one stream", op, ErrConfig))
	}
	if err := o.Validate(); err != nil {
		return failing(fmt.Errorf("%s: %w", op, err))
	}
	query := url.Values{"prefix": {prefix}}
	for name, t := range map[string]time.Time{"since": o.Since, "until": o.Until} {
		if !t.IsZero() {
			query.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
	if o.Limit > 0 {
		query.Set("limit", strconv.Itoa(o.Limit))
	}
	o.setFilter(query)
	if o.Published {
		query.Set(publishedParameter, "true")
	}
	return func(yield func(Row, error) bool) {
		q := call{op: op, method: http.MethodGet, path: "/v1/rows", query: query, header: http.Header{"Accept": {ndjsonType}}, repeat: true, streams: true}
		if o.Follow || o.Tail > 0 || o.From == FromNow {
			q.query, q.place = maps.Clone(query), place("prefix/"+prefix)
			if err := c.followPrefix(ctx, q, &o, yield); err != nil {
				yield(Row{}, markIncomplete(o.explainFilter(err)))
			}
			return
		}
		switch err := c.readOnce(ctx, &q, yield); {
		case errors.Is(err, ErrCut):
			yield(Row{}, fmt.Errorf("%w; repeat the read, and take its rows without long pauses: a server disconnects a reader that stalls", err))
		case err != nil:
			yield(Row{}, markIncomplete(o.explainFilter(err)))
		}
	}
}

// readOnce yields the rows of one response.
func (c *Client) readOnce(ctx context.Context, q *call, yield func(Row, error) bool) error {
	a, err := c.do(ctx, q)
	if err != nil {
		return err
	}
	defer a.close()
	in := newLines(a, 0)
	defer c.reportOpenTransaction(q, in)
	defer c.reportOmissions(q, in)
	for {
		switch row, err := in.next(); {
		case errors.Is(err, errEnd):
			return nil
		case errors.Is(err, errAlive):
		case err != nil && ctx.Err() != nil:
			return fmt.Errorf("%s: %w", q.op, context.Cause(ctx))
		case err != nil:
			return fmt.Errorf("%s: %w", q.op, err)
		case !yield(row, nil):
			return nil
		}
	}
}
