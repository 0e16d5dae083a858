package exportsource

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// Start is where a new export begins.
type Start struct {
	// Cursor is the JSON of the Cursor with which each part of a destination begins, however late.
	Cursor json.RawMessage `json:"cursor"`
	// Empty means that no part has a selected stream.
	Empty bool `json:"empty"`
}

// Start returns the current start of the query's rows, for all parts. It reads only the catalog.
func (s *Source) Start(ctx context.Context, q Query) (Start, error) {
	q.Part, q.Parts = 1, 1
	r, err := s.begin(ctx, q, &Cursor{})
	if err != nil {
		return Start{}, err
	}
	empty := r.listing.len() == 0
	if err := r.startCursor(ctx); err != nil {
		return Start{}, err
	}
	cursor, err := json.Marshal(r.cursor)
	return Start{Cursor: cursor, Empty: empty}, err
}

// startCursor moves a new cursor past the rows that the export never needs, so that their removal is no loss.
func (r *run) startCursor(ctx context.Context) error {
	// Files should all have the same columns, even if the first topic comes later.
	topics := string(cmp.Or(r.topics, topic.DefaultPrefix))
	r.cursor.Kafka = slices.ContainsFunc(r.query.prefixes(), func(prefix string) bool {
		return strings.HasPrefix(topics, prefix) || strings.HasPrefix(prefix, topics)
	})
	if _, err := r.checkUndeletes(ctx); err != nil { // no file has their earlier rows
		return err
	}
	if err := r.startErasures(ctx); err != nil {
		return err
	}
	r.recordListing()
	if r.query.Since.IsZero() {
		return nil
	}
	for _, c := range r.chains {
		if err := c.eachRef(ctx, c.skipIfOld); err != nil {
			return err
		}
		c.at.pack()
	}
	return nil
}

// skipIfOld passes a ref from before Since, if its link shows that no needed row precedes it.
func (c *chainRead) skipIfOld(ref *catalog.Ref) {
	if ref.MaxTime < c.minTime && ref.PrevLast.Less(c.pos(c.from(ref.Stream))) {
		c.at.position(ref.Stream).advance(min(ref.Last+1, c.end), c.maxTime)
	}
}

// eachRef visits the live refs of the selected streams in order. A concurrent compaction can hide or repeat rows.
func (c *chainRead) eachRef(ctx context.Context, f func(*catalog.Ref)) error {
	for from := c.start(); from < c.end; {
		refs, err := c.catalog.ChainRefs(ctx, c.row.Chain, from, catalog.MaxPage)
		if err != nil || len(refs) == 0 {
			return err
		}
		for i := range refs {
			if e, ok := c.members.get(refs[i].Stream); ok && !refs[i].Dead(c.liveFrom(&e)) {
				f(&refs[i])
			}
		}
		from = refs[len(refs)-1].Last + 1
	}
	return nil
}
