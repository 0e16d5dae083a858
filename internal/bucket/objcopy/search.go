package objcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/strandline/strandline/objstore"
)

// A listing that omits objects ends without an error, so only other evidence shows what it lacks: a catalog's
// refs, the journal, or the numbers of slots. That evidence gives Leads, which are then requested by name.

// OmittedAdvice is the next step for a store that omits objects.
const OmittedAdvice = "upgrade or repair the object store (SeaweedFS does this before 4.39)"

// ErrOmitted means that a store's listings lack an object that exists.
var ErrOmitted = errors.New("the store omits existing objects from its listings")

// Leads are the places where an object may be that a listing lacks.
type Leads struct {
	Keys []string
	// Prefixes are listed on their own, which can show what a wider listing omits.
	Prefixes []string
}

// Search finds the objects that one store omits from its listings.
type Search struct {
	*objstore.Store
	// Concurrency is as in Each. With 1 the order of requests is fixed.
	Concurrency int
}

// Find returns the sorted keys that leads point to, that exist, and for which listed is false.
// They can be newer than that listing; see Confirm.
func (s Search) Find(ctx context.Context, leads Leads, listed func(key string) bool) ([]string, error) {
	named, err := s.Lookup(ctx, slices.DeleteFunc(distinct(leads.Keys), listed))
	if err != nil {
		return nil, err
	}
	found := keysOf(named)
	var mu sync.Mutex
	err = Each(ctx, s.Concurrency, slices.Values(distinct(leads.Prefixes)), func(ctx context.Context, prefix string) error {
		return s.each(ctx, prefix, func(key string) {
			mu.Lock()
			defer mu.Unlock()
			if !listed(key) {
				found = append(found, key)
			}
		})
	})
	return distinct(found), err
}

// Confirm takes keys that existed before the call. It returns those that a new listing of a prefix
// lacks although they still exist afterwards, so that neither an upload nor a delete explains it.
func (s Search) Confirm(ctx context.Context, prefix string, keys []string) ([]string, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	unseen := make(map[string]bool, len(keys))
	for _, key := range keys {
		unseen[key] = true
	}
	if err := s.each(ctx, prefix, func(key string) { delete(unseen, key) }); err != nil {
		return nil, err
	}
	omitted, err := s.Lookup(ctx, slices.Sorted(maps.Keys(unseen)))
	return keysOf(omitted), err
}

// Lookup returns the objects that exist, sorted by key. Of a corrupt one it returns only the key.
func (s Search) Lookup(ctx context.Context, keys []string) (found []objstore.Info, _ error) {
	var mu sync.Mutex
	err := Each(ctx, s.Concurrency, slices.Values(keys), func(ctx context.Context, key string) error {
		info, err := s.Head(ctx, key)
		if errors.Is(err, objstore.ErrNotFound) {
			return nil
		}
		if err != nil && !errors.Is(err, objstore.ErrCorrupt) {
			return fmt.Errorf("look up %s in %s: %w", key, s.Name(), err)
		}
		mu.Lock()
		defer mu.Unlock()
		info.Key = key
		found = append(found, info)
		return nil
	})
	slices.SortFunc(found, func(x, y objstore.Info) int { return cmp.Compare(x.Key, y.Key) })
	return found, err
}

func (s Search) each(ctx context.Context, prefix string, visit func(key string)) error {
	for info, err := range s.List(ctx, prefix, "") {
		if err != nil {
			return fmt.Errorf("list %s: %w", s.Name(), err)
		}
		visit(info.Key)
	}
	return nil
}

func keysOf(objects []objstore.Info) []string {
	keys := make([]string, len(objects))
	for i := range objects {
		keys[i] = objects[i].Key
	}
	return keys
}

func distinct(keys []string) []string { return slices.Compact(slices.Sorted(slices.Values(keys))) }
