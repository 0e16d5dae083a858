package statetable_test

import (
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
)

func TestFamiliesMatchTheManual(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/internals/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## The state table\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed []statetable.Family
	for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\| (\\w+) \\|").FindAllStringSubmatch(section, -1) {
		listed = append(listed, statetable.Family{Prefix: m[1], Durability: statetable.Durability(m[2])})
	}
	if !slices.Equal(listed, statetable.Families) {
		t.Errorf("docs/internals/formats.md lists %v, the code declares %v", listed, statetable.Families)
	}
	for i, f := range statetable.Families[1:] {
		if before := statetable.Families[i].Prefix; f.Prefix <= before || strings.HasPrefix(f.Prefix, before) {
			t.Errorf("%q is out of order or overlaps %q", f.Prefix, before)
		}
	}
	if !statetable.IsJournaled(catalog.PrefixRulesKey) || statetable.IsJournaled(catalog.GenerationKey) {
		t.Error("a rebuild must restore the retention rules, and not the generation")
	}
}

type wrapper struct{ catalog.Catalog }

// opaque does not pass its context on.
type opaque struct{ catalog.Catalog }

func (o opaque) Now(context.Context) (time.Time, error) { return o.Catalog.Now(context.Background()) }

func TestStoreBehindAWrapper(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), memory.New(memory.Options{})
	change := catalog.StateChange{Key: "k", Expect: catalog.AnyVersion}
	if _, err := statetable.Of(wrapper{db}).UpdateState(ctx, change); !errors.Is(err, catalog.ErrNoState) {
		t.Errorf("update through Of: %v", err)
	}
	if _, err := statetable.Writable(wrapper{db}).UpdateState(ctx, change); err != nil {
		t.Fatal(err)
	}
	if _, err := statetable.Of(wrapper{wrapper{db}}).GetState(ctx, "k"); err != nil {
		t.Error(err)
	}
	for cat, want := range map[catalog.Catalog]bool{db: false, wrapper{db}: false, opaque{db}: true} {
		if missing, err := statetable.Missing(ctx, cat); missing != want || err != nil {
			t.Errorf("%T: missing %t, %v", cat, missing, err)
		}
	}
}
