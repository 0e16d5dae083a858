package health

import (
	"context"
	"errors"
	"hash/crc32"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	measuredSizesKey = statetable.Auditors + "sizes"
	// maxMeasured bounds the stream objects and the packs of the record, which stays below 50 KB.
	maxMeasured = 1000
	headsAtOnce = 8
)

// measuredSizes is what auditors have measured in the bucket, because no other catalog row has it.
// It serves only reports.
type measuredSizes struct {
	// Objects has the settled objects that have lost refs, by the prefix of their kind.
	Objects map[string]objectSizes `json:"objects"`
	// RecordBytes is the size of the recovery journal and the other records, as of RecordsAt.
	RecordBytes int64     `json:"record_bytes"`
	RecordsAt   time.Time `json:"records_at,omitzero"`
}

// objectSizes is indexed by hashKey.
type objectSizes map[uint32]int64

// hashKey keeps the names of deleted streams out of the record.
func hashKey(key string) uint32 { return crc32.ChecksumIEEE([]byte(key)) }

func (s objectSizes) average() int64 {
	var sum int64
	for _, size := range s {
		sum += size
	}
	return sum / int64(max(len(s), 1))
}

// measureSizes updates the record. It lists the bucket's records if their size is at least maxAge old.
func (r *WorkReporter) measureSizes(ctx context.Context, maxAge time.Duration) error {
	var old measuredSizes
	if _, err := statetable.Load(ctx, r.Catalog, measuredSizesKey, &old); err != nil {
		return err
	}
	now, err := r.Catalog.Now(ctx)
	if err != nil {
		return err
	}
	next := old
	next.Objects = map[string]objectSizes{}
	for _, prefix := range []string{segment.ObjPrefix, segment.PackPrefix} {
		next.Objects[prefix], err = r.measureObjects(ctx, prefix, old.Objects[prefix])
		if err != nil {
			return err
		}
	}
	r.listAt = time.Now().Add(maxAge)
	var listErr error // an unreachable second bucket does not discard the sizes of the objects
	if now.Sub(old.RecordsAt).Abs() >= maxAge {
		var bytes int64
		bytes, listErr = r.measureRecords(ctx)
		if listErr == nil {
			next.RecordBytes, next.RecordsAt = bytes, now.UTC()
			r.listAt = time.Time{}
		}
	}
	if next.RecordsAt.Equal(old.RecordsAt) && maps.EqualFunc(next.Objects, old.Objects, maps.Equal) {
		return listErr
	}
	return errors.Join(listErr, statetable.Update(ctx, r.Catalog, measuredSizesKey, func(stored *measuredSizes, _ bool) (bool, error) {
		*stored = next
		return true, nil
	}))
}

// measureObjects requests only the sizes that are not known, since an object never changes.
func (r *WorkReporter) measureObjects(ctx context.Context, prefix string, known objectSizes) (objectSizes, error) {
	keys, err := r.keysToMeasure(ctx, prefix)
	if err != nil {
		return nil, err
	}
	set, err := r.Classes.Set(string(segment.ClassStandard))
	if err != nil {
		return nil, err
	}
	found := make([]int64, len(keys))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(headsAtOnce)
	for i, key := range keys {
		if size, ok := known[hashKey(key)]; ok {
			found[i] = size
			continue
		}
		g.Go(func() error {
			info, err := set.First().Head(ctx, key)
			if errors.Is(err, objstore.ErrNotFound) {
				return nil
			}
			found[i] = info.Size
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	sizes := objectSizes{}
	for i, key := range keys {
		sizes[hashKey(key)] = found[i]
	}
	return sizes, nil
}

// keysToMeasure prefers objects with a reap-check, because the others still have refs to estimate from.
func (r *WorkReporter) keysToMeasure(ctx context.Context, prefix string) (keys []string, _ error) {
	seen := map[string]bool{}
	for _, duty := range []catalog.Duty{catalog.DutyReapCheck, catalog.DutyDeadBytes} {
		markers, err := r.Catalog.MarkersOf(ctx, duty, prefix, maxMeasured)
		if err != nil {
			return nil, err
		}
		for i := range markers {
			key, _, _ := strings.Cut(markers[i].ID, " ")
			if strings.HasPrefix(key, prefix) && !seen[key] {
				seen[key] = true
				keys = append(keys, key)
			}
		}
	}
	return keys[:min(len(keys), maxMeasured)], nil
}

func (r *WorkReporter) measureRecords(ctx context.Context) (int64, error) {
	var bytes atomic.Int64
	listings, ctx := errgroup.WithContext(ctx)
	for _, set := range r.Classes {
		for _, store := range set {
			for _, prefix := range []string{segment.MetaPrefix, segment.RWPrefix, segment.TopologyPrefix, segment.TrimsPrefix} {
				listings.Go(func() error { return addSizes(ctx, store, prefix, &bytes) })
			}
		}
	}
	if err := listings.Wait(); err != nil {
		return 0, err
	}
	return bytes.Load(), nil
}

func addSizes(ctx context.Context, store *objstore.Store, prefix string, bytes *atomic.Int64) error {
	for info, err := range store.List(ctx, prefix, "") {
		if err != nil {
			return err
		}
		bytes.Add(info.Size)
	}
	return nil
}
