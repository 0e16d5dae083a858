package snapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// maxAttempts bounds the repeats of a round, and those of its last listings.
	maxAttempts = 8
	// maxReads bounds the records that are in memory at once.
	maxReads = 16
)

var (
	// ErrNoIdentity means that a deployment ID object is missing or corrupt, or that the buckets are not those of one deployment.
	ErrNoIdentity = errors.New("the buckets do not hold a complete deployment")
	// ErrUnstable means that the source changed in a way that prevents a consistent listing. A later round can succeed.
	ErrUnstable = errors.New("no consistent snapshot")
)

// Keeper saves the objects that the source replaces in place, because they cannot be read again
// after the round. Has and Keep are called concurrently.
type Keeper interface {
	// Admit can refuse a snapshot, which has no objects yet, before anything is kept.
	Admit(context.Context, *Snapshot) error
	// Has reports whether this version is saved, which spares a read.
	Has(Object) bool
	// Keep saves a version whose contents are valid.
	Keep(ctx context.Context, o Object, body []byte) error
}

// Options are the dependencies of a Source.
type Options struct {
	Classes objstore.Classes
	Keeper  Keeper
	Now     func() time.Time
	// Concurrency can lower the number of reads in flight. With 1 their order is fixed.
	Concurrency int
	// Listed, if set, gets the number of objects so far in each listing.
	Listed func(objects int)
	// FoundData, if set, gets each stream object and pack as a round first lists it. The snapshot may
	// still omit the object. It must not block, because a round has a time limit.
	FoundData func(Object)
}

// Source takes snapshots of one deployment, one at a time.
type Source struct {
	opts    Options
	buckets []Bucket
	stores  []*objstore.Store
	notes   map[Object]*recordNote // of the journal records that were read and are still listed
	omitted map[place]bool         // see FindOmitted

	mirrorKeys []string // see ExpectMirrorKeys
}

// NewSource makes no request.
func NewSource(opts Options) (*Source, error) {
	const standard = string(segment.ClassStandard)
	if _, err := opts.Classes.Set(standard); err != nil {
		return nil, err
	}
	if opts.Concurrency <= 0 || opts.Concurrency > maxReads {
		opts.Concurrency = maxReads
	}
	s := &Source{opts: opts, notes: map[Object]*recordNote{}, omitted: map[place]bool{}}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(opts.Classes)), func(class string) bool { return class == standard })
	for _, class := range slices.Insert(others, 0, standard) {
		for _, store := range opts.Classes[class] {
			s.buckets = append(s.buckets, Bucket{Class: class, Name: store.Name()})
			s.stores = append(s.stores, store)
		}
	}
	return s, nil
}

// Store returns the bucket that an object was listed in.
func (s *Source) Store(o Object) *objstore.Store { return s.stores[o.Bucket] }

// Take lists a snapshot. The source can delete its objects at any time afterwards, and they may be corrupt.
func (s *Source) Take(ctx context.Context) (*Snapshot, error) {
	for attempt := 1; ; attempt++ {
		r := &round{Source: s, taken: &Snapshot{Began: s.opts.Now(), Buckets: s.buckets}}
		err := r.run(ctx)
		if err == nil {
			return r.taken, nil
		}
		if !errors.Is(err, ErrUnstable) || attempt == maxAttempts {
			return nil, err
		}
	}
}

// IsPrimary reports whether a bucket is the first of its class.
func (s *Source) IsPrimary(bucket int) bool {
	return bucket == 0 || s.buckets[bucket-1].Class != s.buckets[bucket].Class
}

// holds reports whether a rebuild needs a bucket's objects under a prefix.
func (s *Source) holds(bucket int, prefix string) bool {
	switch prefix {
	case segment.JournalPrefix, rotatingWitnesses:
		return bucket == 0
	case segment.RWPrefix, segment.ProducersPrefix:
		return s.IsPrimary(bucket)
	}
	return true
}

// list returns the sorted objects under some prefixes. Replicas are listed before their primary, which
// gets each slot first.
func (s *Source) list(ctx context.Context, prefixes ...string) ([]Object, error) {
	return s.listAndReport(ctx, nil, prefixes...)
}

// listAndReport is list, and passes each object to found, which may be nil.
func (s *Source) listAndReport(ctx context.Context, found func(Object), prefixes ...string) ([]Object, error) {
	var objects []Object
	for _, prefix := range prefixes {
		for bucket, store := range slices.Backward(s.stores) {
			if !s.holds(bucket, prefix) {
				continue
			}
			first := len(objects)
			for info, err := range store.List(ctx, prefix, "") {
				if err != nil {
					return nil, fmt.Errorf("list %s: %w", store.Name(), err)
				}
				if _, err := segment.ParseKey(info.Key); err != nil {
					continue
				}
				o := Object{bucket, info.Key, info.Size, info.ETag}
				objects = append(objects, o)
				if found != nil {
					found(o)
				}
				if s.opts.Listed != nil {
					s.opts.Listed(len(objects))
				}
			}
			omitted, err := s.lookUpOmitted(ctx, bucket, prefix, objects[first:])
			if err != nil {
				return nil, err
			}
			objects = append(objects, omitted...)
		}
	}
	return union(objects), nil
}

// union returns the sorted objects of some lists. Of two versions of an object, it keeps the first.
func union(lists ...[]Object) []Object {
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, Compare)
	return slices.CompactFunc(all, func(a, b Object) bool { return Compare(a, b) == 0 })
}

func contains(sorted []Object, o Object) bool {
	_, found := slices.BinarySearchFunc(sorted, o, Compare)
	return found
}

// without returns the objects of which a sorted list has no version.
func without(objects, sorted []Object) (rest []Object) {
	for _, o := range objects {
		if !contains(sorted, o) {
			rest = append(rest, o)
		}
	}
	return rest
}

func unstable(format string, args ...any) error {
	return fmt.Errorf("%w: %s during the listing; try again", ErrUnstable, fmt.Sprintf(format, args...))
}
