package check

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/objstore"
)

// ordered refuses a set in which the bucket that decides (by the newest epoch of its class)
// stands behind another. Settled objects and heads would go to the other one, where
// processes that have the right order do not look: rows would seem lost to them, and
// objects would stay for ever.
//
// It goes by names. A bucket under another address is not known again, and one that is
// left out is not missed: the rest of a set may have to go on without it.
func ordered(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) error {
	tops, err := cat.Topologies(ctx)
	if err != nil {
		return err
	}
	seen := map[string]bool{}
	for i := range slices.Backward(tops) {
		class := string(tops[i].Class)
		set := classes[class]
		if seen[class] || len(set) == 0 || len(tops[i].Buckets) == 0 {
			continue
		}
		seen[class] = true
		decides := tops[i].Buckets[0]
		is := func(s *objstore.Store) bool { return s.Name() == decides }
		if !is(set[0]) && slices.ContainsFunc(set[1:], is) {
			return advice.Errorf("%w: class %s: %s is listed first, but the primary is %s (epoch %d); list the buckets in %s %s= in the order of topology show --json",
				ErrNotMine, class, set[0].Name(), decides, tops[i].Epoch, advice.Store, class)
		}
	}
	return nil
}
