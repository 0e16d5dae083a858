package snapshot

import (
	"context"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/segment"
)

// place is an object in any version.
type place struct {
	bucket int
	key    string
}

// listedPrefixes are those that a round lists. The first that a key starts with is its own.
var listedPrefixes = []string{
	rotatingWitnesses, segment.JournalPrefix, segment.ObjPrefix, segment.PackPrefix, segment.SegPrefix,
	segment.RWPrefix, segment.ProducersPrefix, segment.TrimsPrefix, segment.TopologyPrefix,
}

// prefixOf returns the listing in which a round finds a key, or "".
func prefixOf(key string) string {
	i := slices.IndexFunc(listedPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	if _, err := segment.ParseKey(key); err != nil || i < 0 {
		return ""
	}
	return listedPrefixes[i]
}

// trimCursor is the number of a chain's next trim record when a journal entry was written.
type trimCursor struct {
	chain segment.Chain
	next  uint64
}

// TrimLeads returns the keys that an omitted trim record would have: those around the listed ones,
// and around the last number in the journal. Each chain numbers its records consecutively.
func (s *Source) TrimLeads(taken *Snapshot) (keys []string) {
	next := map[segment.Chain]uint64{}
	for _, note := range s.notes {
		for _, c := range note.trims {
			next[c.chain] = max(next[c.chain], c.next)
		}
	}
	for _, o := range taken.Objects {
		if !strings.HasPrefix(o.Key, segment.TrimsPrefix) {
			continue
		}
		if k := o.Parsed(); k.Kind == segment.KeyTrim {
			next[k.Chain] = max(next[k.Chain], k.N+1)
			keys = append(keys, segment.TrimKey(k.Chain, max(k.N, 2)-1), segment.TrimKey(k.Chain, k.N+1))
		}
	}
	for chain, n := range next {
		keys = append(keys, segment.TrimKey(chain, max(n, 2)-1), segment.TrimKey(chain, n))
	}
	return keys
}

// FindOmitted follows leads to objects that a snapshot lacks, and reports whether the store omits any from
// its listings. The snapshot must then be taken again: later rounds request those objects by name.
func (s *Source) FindOmitted(ctx context.Context, taken *Snapshot, leads objcopy.Leads) (found bool, _ error) {
	for bucket := range s.stores {
		if !s.IsPrimary(bucket) { // it gets each slot first
			continue
		}
		keys, err := s.searched(bucket).Find(ctx, leads, func(key string) bool {
			_, listed := taken.Find(bucket, key)
			return listed || prefixOf(key) == "" || !s.holds(bucket, prefixOf(key))
		})
		if err != nil {
			return false, err
		}
		for _, prefix := range listedPrefixes {
			before := len(s.omitted)
			under := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return prefixOf(key) != prefix })
			if err := s.confirmOmitted(ctx, bucket, prefix, under); err != nil {
				return false, err
			}
			found = found || len(s.omitted) > before
		}
	}
	return found, nil
}

func (s *Source) confirmOmitted(ctx context.Context, bucket int, prefix string, keys []string) error {
	omitted, err := s.searched(bucket).Confirm(ctx, prefix, keys)
	// The numbers after an omitted one may be omitted too. Each would otherwise take another round.
	for err == nil && len(omitted) > 0 {
		for _, key := range omitted {
			s.omitted[place{bucket, key}] = true
		}
		isKnown := func(key string) bool { return s.omitted[place{bucket, key}] }
		omitted, err = s.searched(bucket).Find(ctx, objcopy.Leads{Keys: successors(omitted)}, isKnown)
	}
	return err
}

// successors returns the next key of each slot, trim record and journal record.
func successors(keys []string) (next []string) {
	for _, key := range keys {
		k, _ := segment.ParseKey(key)
		switch k.Kind {
		case segment.KeySlot:
			next = append(next, segment.SlotKey(k.Chain, k.ID+1))
		case segment.KeyTrim:
			next = append(next, segment.TrimKey(k.Chain, k.N+1))
		case segment.KeyJournal:
			next = append(next, segment.JournalKey(k.Revision, k.N, uint32(k.ID)+1))
		default:
		}
	}
	return next
}

func (s *Source) searched(bucket int) objcopy.Search {
	return objcopy.Search{Store: s.stores[bucket], Concurrency: s.opts.Concurrency}
}

// lookUpOmitted completes a listing with the objects that the store is known to omit. It forgets the deleted ones.
func (s *Source) lookUpOmitted(ctx context.Context, bucket int, prefix string, listed []Object) (objects []Object, _ error) {
	if len(s.omitted) == 0 {
		return nil, nil
	}
	for _, o := range listed {
		delete(s.omitted, place{o.Bucket, o.Key})
	}
	var keys []string
	for at := range s.omitted {
		if at.bucket == bucket && prefixOf(at.key) == prefix {
			keys = append(keys, at.key)
		}
	}
	slices.Sort(keys)
	found, err := s.searched(bucket).Lookup(ctx, keys)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		delete(s.omitted, place{bucket, key})
	}
	for _, info := range found {
		s.omitted[place{bucket, info.Key}] = true
		objects = append(objects, Object{bucket, info.Key, info.Size, info.ETag})
	}
	return objects, nil
}

// Omitted returns the sorted keys that the last round could only find by name.
func (s *Source) Omitted() (keys []string) {
	for at := range s.omitted {
		keys = append(keys, at.key)
	}
	slices.Sort(keys)
	return keys
}
