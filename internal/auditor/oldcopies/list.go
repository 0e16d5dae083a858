package oldcopies

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// listedPerDir is how many of all stream objects are worth listing to save one directory's request.
const listedPerDir = 250

// List lists some directories of stream objects, and some other prefixes. A directory is that of
// one stream, or the one above it.
func List(ctx context.Context, store *objstore.Store, dirs, others map[string]bool) (objects []objstore.Info, _ error) {
	left, prefixes := listedPerDir*len(dirs), slices.Sorted(maps.Keys(others))
	for o, err := range store.List(ctx, segment.ObjPrefix, "") {
		if err != nil {
			return nil, err
		}
		if left--; left < 0 {
			objects, prefixes = nil, append(prefixes, slices.Sorted(maps.Keys(dirs))...)
			break
		}
		parts := strings.SplitAfterN(o.Key, "/", 4)
		if len(parts) == 4 && (dirs[parts[0]+parts[1]] || dirs[strings.TrimSuffix(o.Key, parts[3])]) {
			objects = append(objects, o)
		}
	}
	for _, prefix := range prefixes {
		for o, err := range store.List(ctx, prefix, "") {
			if err != nil {
				return nil, err
			}
			objects = append(objects, o)
		}
	}
	return objects, nil
}

// SortedPrefixes joins the arguments of List, for TrackedKeys and PendingUploads.
func SortedPrefixes(dirs, others map[string]bool) []string {
	prefixes := slices.AppendSeq(slices.Collect(maps.Keys(dirs)), maps.Keys(others))
	slices.Sort(prefixes)
	return prefixes
}

// SortByKey restores the order of a listing.
func SortByKey(objects []objstore.Info) {
	slices.SortFunc(objects, func(a, b objstore.Info) int { return strings.Compare(a.Key, b.Key) })
}
