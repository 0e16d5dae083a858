package topic

import (
	"slices"
	"testing"
)

func FuzzCommitKeys(f *testing.F) {
	f.Add("a/b#", "t", uint16(40))
	f.Add("", "t.1", uint16(0))
	f.Fuzz(func(t *testing.T, group, name string, partition uint16) {
		SplitCommitKey(group)
		if !DefaultPrefix.allows(name) {
			return
		}
		main := CommitKey(group, name)
		page := CommitPageKey(main, int32(partition))
		for _, key := range []string{main, page} {
			if g, n := SplitCommitKey(key); g != group || n != name || IsCommitPage(key) != (key == page) {
				t.Errorf("%q is split into %q and %q", key, g, n)
			}
		}
		if keys := []string{main, page, AfterCommitPages(main), main + "-"}; !slices.IsSorted(keys) {
			t.Errorf("out of order: %q", keys)
		}
	})
}
