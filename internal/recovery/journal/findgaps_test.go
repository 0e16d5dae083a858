package journal

import (
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/segment"
)

func TestFindGaps(t *testing.T) {
	// The journal has a checkpoint, and then three deletes.
	for name, c := range map[string]struct {
		record  int
		corrupt bool
	}{
		"missing checkpoint": {0, false}, "missing entry": {1, false}, "missing last entry": {3, false},
		"corrupt checkpoint": {0, true}, "corrupt entry": {2, true},
	} {
		t.Run(name, func(t *testing.T) {
			x, ctx := tiertest.New(t, nil), t.Context()
			j := New(x.Catalog, x.Classes)
			want := func(keys ...string) {
				t.Helper()
				gaps, err := j.FindGaps(ctx, 2)
				if ok(t, err); !slices.EqualFunc(gaps, keys, func(g Gap, key string) bool { return g.Key == key }) {
					t.Fatalf("found %v, want %v", gaps, keys)
				}
			}
			want()
			ok(t, j.Maintain(ctx))
			for _, stream := range []string{"a", "b", "c"} {
				x.Slot(tiertest.Write{Stream: stream, Rows: 1})
				_, err := j.Catalog().DeleteStream(ctx, stream)
				ok(t, err)
			}
			want()

			key := x.Keys(segment.KeyJournal)[c.record]
			_, err := x.Store.Delete(ctx, []string{key})
			ok(t, err)
			if c.corrupt {
				_, err = x.Store.PutOnce(ctx, key, []byte("garbage"), nil)
				ok(t, err)
			} else if c.record == 0 {
				key = segment.JournalPrefix
			}
			want(key)
			ok(t, j.WriteCheckpoint(ctx))
			want()
		})
	}
}
