package httpapi

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sort"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

type objectOut struct {
	Key       string    `json:"key"`
	Kind      string    `json:"kind"`
	LiveBytes int64     `json:"live_bytes"`
	DeadBytes int64     `json:"dead_bytes"`
	RewriteBy time.Time `json:"rewrite_by,omitzero"`
}

type objectPage struct {
	Objects []objectOut `json:"objects"`
	Next    string      `json:"next,omitempty"`
}

// objects merges three listings by key: referenced objects, objects awaiting deletion, and slots.
func (s *server) objects(r *http.Request, cat catalog.Catalog) (objectPage, error) {
	ctx, after, page := r.Context(), r.URL.Query().Get("after"), objectPage{Objects: []objectOut{}}
	limit, err := limitOf(r.URL.Query().Get("limit"), DefaultPage, MaxPage)
	if err != nil {
		return page, err
	}
	referenced, err := cat.LiveObjects(ctx, after, limit)
	if err != nil {
		return page, err
	}
	dying, err := cat.MarkersOf(ctx, catalog.DutyReapCheck, after, limit)
	if err != nil {
		return page, err
	}
	slots, err := slotSizes(ctx, cat, after, limit)
	if err != nil {
		return page, err
	}
	live := map[string]int64{}
	for key := range slots {
		live[key] = 0
	}
	for i := range dying {
		live[dying[i].ID] = 0
	}
	for _, o := range referenced {
		live[o.Key] = o.LiveBytes
	}
	keys := slices.Sorted(maps.Keys(live))
	if len(keys) >= limit {
		keys, page.Next = keys[:limit], keys[limit-1]
	}
	for _, key := range keys {
		o, err := describeObject(ctx, cat, key, live[key], slots[key])
		if err != nil {
			return page, err
		}
		page.Objects = append(page.Objects, o)
	}
	return page, nil
}

func describeObject(ctx context.Context, cat catalog.Catalog, key string, live, slotSize int64) (objectOut, error) {
	o, prefix := objectOut{Key: key, Kind: "unknown", LiveBytes: live}, key+" "
	if k, err := segment.ParseKey(key); err == nil {
		o.Kind = k.Kind.String()
		if k.Kind == segment.KeySlot { // a slot's dead-bytes record also covers earlier slots
			prefix = segment.SlotPrefix(k.Chain)
		}
	}
	records, err := catalog.DeadObjects(ctx, cat, prefix)
	for i := range records {
		if d := &records[i]; d.Key >= key && (o.RewriteBy.IsZero() || d.Deadline.Before(o.RewriteBy)) {
			o.DeadBytes, o.RewriteBy = d.Bytes, d.Deadline
		}
	}
	if slotSize > 0 && (live == 0 || !o.RewriteBy.IsZero()) {
		o.DeadBytes = max(0, slotSize-live)
	}
	return o, err
}

// slotSizes returns the first limit slots after a key that have not been deleted.
func slotSizes(ctx context.Context, cat catalog.Catalog, after string, limit int) (map[string]int64, error) {
	chains, err := cat.Chains(ctx)
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for i := 0; i < len(chains) && len(sizes) < limit; i++ {
		c := &chains[i]
		from := c.Trimmed + segment.ID(sort.Search(int(c.AbsorbedEnd-c.Trimmed), func(n int) bool {
			return segment.SlotKey(c.Chain, c.Trimmed+segment.ID(n)) > after
		}))
		if from >= c.AbsorbedEnd {
			continue
		}
		slots, err := cat.Slots(ctx, c.Chain, from, limit-len(sizes))
		if err != nil {
			return nil, err
		}
		for j := range slots {
			sizes[segment.SlotKey(c.Chain, slots[j].ID)] = slots[j].Bytes
		}
	}
	return sizes, nil
}
