package bucketmove

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// version identifies the content of a key within one store.
type version struct {
	size int64
	etag string
}

// listing has the objects of a bucket by key.
type listing map[string]version

func (l listing) keys() []string { return slices.Sorted(maps.Keys(l)) }

func (l listing) bytes() (total int64) {
	for _, v := range l {
		total += v.size
	}
	return total
}

func listBoth(ctx context.Context, from, to *objstore.Store, concurrency int) (source, copied listing, _ error) {
	listings := map[*objstore.Store]listing{from: {}, to: {}}
	err := objcopy.Each(ctx, concurrency, slices.Values([]*objstore.Store{from, to}), func(ctx context.Context, store *objstore.Store) error {
		return eachObject(ctx, store, func(o objstore.Info) (err error) {
			if o.ETag == "" && store == from { // a directory lists a damaged file without one
				o, err = store.Head(ctx, o.Key)
			}
			listings[store][o.Key] = version{o.Size, o.ETag}
			return err
		})
	})
	return listings[from], listings[to], err
}

func requireEmpty(ctx context.Context, to *objstore.Store) error {
	return eachObject(ctx, to, func(o objstore.Info) error { return notEmpty(to, o.Key) })
}

func notEmpty(to *objstore.Store, key string) error {
	return notEmptyError{to.Name(), key}
}

// notEmptyError has the kind of check.ErrNotMine without its text, since the catalog is not at fault.
type notEmptyError struct{ store, key string }

func (e notEmptyError) Error() string {
	return fmt.Sprintf("%s already holds %s; pass an empty bucket or prefix as --to", e.store, e.key)
}

func (notEmptyError) Unwrap() error { return check.ErrNotMine }

// eachObject visits everything but relay objects and the temporary objects of bucket checks.
func eachObject(ctx context.Context, store *objstore.Store, visit func(objstore.Info) error) error {
	for o, err := range relayobject.Skip(store.List(ctx, "", "")) {
		if err == nil && !strings.HasPrefix(o.Key, segment.DoctorPrefix) {
			err = visit(o)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
