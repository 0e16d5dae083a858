package memory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// Unbatched returns c with each batch query, and ResolveTeardowns, made of c's calls for single items.
// A test's wrapper that overrides only those calls then sees every item.
func Unbatched(c catalog.Catalog) catalog.Catalog { return unbatched{c} }

type unbatched struct{ catalog.Catalog }

func (c unbatched) FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error) {
	out := make([]catalog.Stream, 0, len(names))
	for _, name := range names {
		switch s, err := c.Stream(ctx, name); {
		case err == nil:
			s.Name = name
			out = append(out, s)
		case !errors.Is(err, catalog.ErrNotFound):
			return nil, fmt.Errorf("stream %q: %w", name, err)
		}
	}
	return out, nil
}

func (c unbatched) LiveStreams(ctx context.Context, prefix, after string, limit int) (live []catalog.Stream, err error) {
	var page []catalog.Stream
	if after < prefix {
		after = prefix
		if page, err = c.FindStreams(ctx, []string{prefix}); err != nil {
			return nil, err
		}
	}
	for {
		for _, s := range page {
			if !strings.HasPrefix(s.Name, prefix) || len(live) == catalog.PageSize(limit) {
				return live, nil
			}
			if after = s.Name; s.Last.Less(s.LiveFrom) {
				continue
			}
			plan, err := c.Plan(ctx, catalog.PlanRequest{Stream: s.Name, Limit: 1})
			if err != nil && !errors.Is(err, catalog.ErrNotFound) {
				return nil, err
			}
			if len(plan.Refs) > 0 {
				live = append(live, s)
			}
		}
		if page, err = c.Streams(ctx, after, limit); err != nil || len(page) == 0 {
			return live, err
		}
	}
}

func (c unbatched) WalkStreams(ctx context.Context, ids []int64, limit int) (map[int64]catalog.WalkPage, error) {
	pages := make(map[int64]catalog.WalkPage, len(ids))
	for _, id := range ids {
		switch page, err := c.WalkStream(ctx, id, limit); {
		case err == nil:
			pages[id] = page
		case !errors.Is(err, catalog.ErrNotFound):
			return nil, err
		}
	}
	return pages, nil
}

func (c unbatched) ResolveTeardowns(ctx context.Context, markers []catalog.MarkerRef) error {
	for _, m := range markers {
		if err := c.Resolve(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

func (c unbatched) PlanStreams(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	return streambatch.PlanEach(ctx, c.Catalog, requests)
}

func (c unbatched) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	found := map[string]catalog.StateRecord{}
	for _, key := range keys {
		if r, err := c.GetState(ctx, key); err == nil {
			found[key] = r
		} else if !errors.Is(err, catalog.ErrNotFound) {
			return nil, err
		}
	}
	return found, nil
}

func (c unbatched) NamedStates(ctx context.Context, prefix string, names []string) ([]catalog.StateRecord, error) {
	page, err := c.ListState(ctx, prefix, "", catalog.Unpaged)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(page.Records, func(r catalog.StateRecord) bool {
		_, name, _ := strings.Cut(r.Key[len(prefix):], "/")
		name, _, _ = strings.Cut(name, "#")
		return !slices.Contains(names, name)
	}), nil
}
