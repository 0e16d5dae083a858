package statetable_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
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
