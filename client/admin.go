package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/segment"
)

// Status decodes GET /v1/status of a server into out: the whole deployment's.
func (c *Client) Status(ctx context.Context, out any) error {
	return c.get(ctx, "status", "/v1/status", nil, out)
}

// StatusOptions select the costly parts of a status.
type StatusOptions struct {
	// Objects counts the objects in the buckets, at one LIST request per 1,000.
	Objects bool
	// Writers makes a writer query the others, so that shards and problems cover all of them.
	Writers bool
	// Probe makes the server time one or two requests to the bucket, so that a slow bucket shows
	// even if it is idle.
	Probe bool
	// Partial limits the time. If it runs out, the status has the field "incomplete", and the fields
	// that were not read are empty or zero.
	Partial bool
}

// StatusWith is Status with options.
func (c *Client) StatusWith(ctx context.Context, o StatusOptions, out any) error {
	q := url.Values{"objects": {strconv.FormatBool(o.Objects)}}
	if o.Writers {
		q.Set("writers", "true")
	}
	if o.Partial {
		q.Set("partial", "true")
	}
	if o.Probe {
		q.Set("probe", "true")
	}
	return c.get(ctx, "status", "/v1/status", q, out)
}

// Events decodes GET /v1/events into out: up to limit events with IDs below before, or the newest if before is 0.
func (c *Client) Events(ctx context.Context, before int64, limit int, out any) error {
	q := url.Values{"before": {strconv.FormatInt(before, 10)}, "limit": {strconv.Itoa(limit)}}
	return c.get(ctx, "list events", "/v1/events", q, out)
}

// Usage decodes GET /v1/usage into out: the stored bytes of the streams with a prefix, grouped by depth
// levels of their names, in up to limit entries.
func (c *Client) Usage(ctx context.Context, prefix string, depth, limit int, out any) error {
	q := url.Values{"prefix": {prefix}, "depth": {strconv.Itoa(depth)}, "limit": {strconv.Itoa(limit)}}
	return c.get(ctx, "sum stored bytes", "/v1/usage", q, out)
}

// Shards decodes GET /v1/shards of a server into out: the shards that it serves itself.
func (c *Client) Shards(ctx context.Context, out any) error {
	return c.get(ctx, "list shards", "/v1/shards", nil, out)
}

// Question is what Explain asks: Key, or Stream and Pos (first, last, a seq, EPOCH.SEQ or a token).
type Question struct {
	Key, Stream, Pos string
	Read             bool // read the row's chunk, too
}

// Explain decodes into out why an object stands or is dead, or where a row lives.
func (c *Client) Explain(ctx context.Context, about Question, out any) error {
	q := url.Values{}
	for name, v := range map[string]string{"key": about.Key, "stream": about.Stream, "pos": about.Pos} {
		if v != "" {
			q.Set(name, v)
		}
	}
	if about.Read {
		q.Set("read", "true")
	}
	return c.get(ctx, "explain", "/v1/explain", q, out)
}

func (c *Client) get(ctx context.Context, op, path string, query url.Values, out any) error {
	a, err := c.do(ctx, &call{op: op, method: http.MethodGet, path: path, query: query, place: anywhere, repeat: true})
	if err != nil {
		return err
	}
	if err := a.into(out); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// Flush returns when every row that servers acknowledged to this Client is in the bucket and
// absorbed; a Client without appends asks the first URL that answers. An error names the servers
// that could not say so: their rows may be on their disks only. Rows that a takeover has lost
// cannot be flushed; Config.OnLoss reports them before Flush returns, or else Flush returns ErrDamage.
func (c *Client) Flush(ctx context.Context) error {
	unconfirmed, servers := c.atRisk.snapshot(), c.takers()
	if len(servers) == 0 {
		q := flushCall(anywhere)
		q.direct = true
		if _, err := c.do(ctx, q); err != nil {
			return err
		}
		return c.takeLoss()
	}
	var errs []error
	var current []shardTerm
	for _, by := range slices.SortedFunc(maps.Keys(servers), func(a, b taker) int { return cmp.Compare(a.base, b.base) }) {
		s := c.flushServer(ctx, by)
		one := &Client{cfg: c.cfg, urls: []string{s}, http: c.http, log: c.log, owners: map[place]string{}}
		one.reached.Store(true)
		q := flushCall(anywhere)
		q.direct = !slices.Contains(c.urls, s) // a configured URL may be a balancer
		q.header = http.Header{"Strandline-Flush": {servers[by].flushScope()}}
		if len(unconfirmed) > 0 {
			q.header.Set("Prefer", "return=representation")
		}
		if a, err := one.do(ctx, q); err == nil {
			current = append(current, flushedTerms(a)...)
		} else {
			for shard := range servers[by] {
				c.tookRows(by, shard) // still owed
			}
			errs = append(errs, fmt.Errorf("%s: %w", s, err))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	return c.confirmFlushed(ctx, unconfirmed, current)
}

// flushServer returns who can confirm a taker's rows: only itself, unless they have survived its failure.
func (c *Client) flushServer(ctx context.Context, by taker) string {
	if !by.failsOver {
		return by.base
	}
	if header, _ := c.probe(ctx, by.base); header != nil {
		return by.base
	}
	return cmp.Or(c.otherWriter(ctx, by.base), by.base)
}

type shardSet map[segment.Shard]struct{}

// flushScope names the shards, so that a flush does not depend on the owners of others.
func (s shardSet) flushScope() string {
	const maxListed = 1024 // proxies commonly limit a header to 8 KiB
	if len(s) > maxListed {
		return "all"
	}
	var list []string
	for _, shard := range slices.Sorted(maps.Keys(s)) {
		list = append(list, strconv.Itoa(int(shard)))
	}
	return strings.Join(list, ",")
}

func flushCall(at place) *call {
	return &call{op: "flush", method: http.MethodPost, path: "/v1/flush", place: at, repeat: true}
}
