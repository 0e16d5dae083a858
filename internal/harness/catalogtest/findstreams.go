package catalogtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
)

// testFindStreams checks that a batch lookup agrees with the listing and omits unknown names.
func testFindStreams(t *testing.T, open Open) {
	w := acrossWorld(t, open)
	all, err := w.C.Streams(w.Ctx, "", 0)
	w.OK(err)
	want, names := all[1:], []string{`no "such" stream`}
	for i := range want {
		names = append(names, want[i].Name)
	}
	got, err := w.C.FindStreams(w.Ctx, names)
	w.OK(err)
	slices.SortFunc(got, func(a, b catalog.Stream) int { return strings.Compare(a.Name, b.Name) })
	if len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("found %+v, want %+v", got, want)
	}
}
