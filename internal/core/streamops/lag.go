package streamops

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// CursorStatus is a cursor with its lag.
type CursorStatus struct {
	CursorID
	// Next is the first position that is not acknowledged. Zero is the start of the stream.
	Next segment.Pos `json:"next"`
	// Lag is the number of live rows from Next on.
	Lag       int64 `json:"lag"`
	Estimated bool  `json:"estimated,omitempty"`
	// Trimmed means that unacknowledged rows were deleted, so pulls fail until a reset.
	Trimmed bool      `json:"trimmed,omitempty"`
	Updated time.Time `json:"updated"`
}

// CursorQuery selects cursors.
type CursorQuery struct {
	Stream string // empty: all streams
	After  string // from the previous page
	Limit  int
	// Prefixes, if set, select the streams when Stream is empty. They are sorted and disjoint.
	Prefixes []string
	// NameFilter, if set, selects cursors by their name.
	NameFilter func(name string) bool
	// CatalogOnly estimates what would need a read from the bucket.
	CatalogOnly bool
	// Local, if set, counts a stream's rows on the caller's disk from a position on.
	Local func(stream string, from segment.Pos) int64
}

// maxCountBytes is the size of the largest ref that is downloaded to count its rows exactly.
const maxCountBytes = 4 << 20

// Cursors returns a page of cursors by stream and name, and After for the next page, if any.
func (m *Manager) Cursors(ctx context.Context, q CursorQuery) (_ []CursorStatus, next string, _ error) {
	page, err := m.cursorPage(ctx, &q)
	if err != nil {
		return nil, "", err
	}
	out := make([]CursorStatus, len(page.Records))
	for i, rec := range page.Records {
		c, err := m.resolveCursor(ctx, &rec)
		if err == nil {
			out[i] = CursorStatus{CursorID: c.id, Next: c.Next, Updated: rec.Updated.UTC()}
			err = m.measureLag(ctx, &out[i], &q)
		}
		if err != nil {
			return nil, "", fmt.Errorf("cursor %q on stream %q: %w", c.id.Name, c.id.Stream, err)
		}
		if page.More {
			next = strings.TrimPrefix(rec.Key, cursorsPrefix)
		}
	}
	return out, next, nil
}

// cursorPage filters before it pages, so that neither a page's size nor its end reveals another cursor.
func (m *Manager) cursorPage(ctx context.Context, q *CursorQuery) (out catalog.StatePage, err error) {
	limit := catalog.PageSize(q.Limit)
	for _, prefix := range q.keyPrefixes() {
		page := catalog.StatePage{More: true}
		for after := cursorsPrefix + q.After; page.More; {
			if page, err = m.state.ListState(ctx, prefix, after, max(limit+1, minCursorScan)); err != nil {
				return out, err
			}
			for _, rec := range page.Records {
				after = rec.Key
				if _, name, _ := strings.Cut(rec.Key[len(cursorsPrefix):], "/"); q.NameFilter != nil && !q.NameFilter(name) {
					continue
				}
				if out.More = len(out.Records) == limit; out.More {
					return out, nil
				}
				out.Records = append(out.Records, rec)
			}
		}
	}
	return out, nil
}

// minCursorScan keeps a small page from costing one query for each cursor that it omits.
const minCursorScan = 200

func (q *CursorQuery) keyPrefixes() (keys []string) {
	switch {
	case q.Stream != "":
		return []string{CursorID{Stream: q.Stream}.key()}
	case q.Prefixes == nil:
		return []string{cursorsPrefix}
	}
	for _, prefix := range q.Prefixes {
		keys = append(keys, strings.TrimSuffix(CursorID{Stream: prefix}.key(), "/"))
	}
	return keys
}

func (m *Manager) measureLag(ctx context.Context, c *CursorStatus, q *CursorQuery) error {
	from, _, err := m.resumeAt(ctx, c.Stream, c.Next, !q.CatalogOnly)
	if c.Trimmed = isDeletion(err); err != nil && !c.Trimmed {
		return err
	}
	for more := true; more; {
		p, err := m.cat.Plan(ctx, catalog.PlanRequest{Stream: c.Stream, From: from, Limit: batchSize})
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
		if len(p.Refs) == 0 {
			break
		}
		end := p.Refs[len(p.Refs)-1].LastPos().Next()
		var size Size
		size.addPlan(&p, from)
		if first := &p.Refs[0]; size.Estimated && !q.CatalogOnly && first.Stored <= maxCountBytes {
			// An unreadable object leaves the estimate: it must not hide the other cursors.
			if n, complete := Count(m.reader.Rows(ctx, c.Stream, from, first.LastPos())); complete {
				size, p.Refs = Size{Rows: n}, p.Refs[1:]
				size.addPlan(&p, from)
			}
		}
		c.Lag, c.Estimated = c.Lag+size.Rows, c.Estimated || size.Estimated
		from, more = end, p.More
	}
	if q.Local != nil {
		c.Lag += q.Local(c.Stream, from)
	}
	return nil
}

// Count counts rows up to the first error.
func Count[R any](rows iter.Seq2[R, error]) (n int64, complete bool) {
	for _, err := range rows {
		if err != nil {
			return n, false
		}
		n++
	}
	return n, true
}
