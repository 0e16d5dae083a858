package rules

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
)

// tierRecipes returns the release check's script, and the recipes of all make targets that it or CI runs.
func tierRecipes(t *testing.T) string {
	t.Helper()
	recipes := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^([a-z-]+):.*\n((?:\t.*\n)+)`).FindAllStringSubmatch(string(read(t, "Makefile")), -1) {
		recipes[m[1]] = m[2]
	}
	calls := regexp.MustCompile(`(?m)(?:tools/stages|\bmake) ([a-z +-]+)`)
	text := string(read(t, ".ci/run")) + string(read(t, "tools/release-check"))
	for unread := text; unread != ""; {
		called := calls.FindAllStringSubmatch(unread, -1)
		unread = ""
		for _, m := range called {
			for target := range strings.FieldsSeq(m[1]) {
				unread += recipes[target]
				delete(recipes, target)
			}
		}
		text += unread
	}
	return text
}

// Within a module, gotest fails for a skipped test that no slower tier runs. This covers the rest.
func TestEveryTestBelongsToATier(t *testing.T) {
	recipes := tierRecipes(t)
	for part := range effort.Parts {
		inLoop := regexp.MustCompile(`for part in [a-z ]*\b` + part + `\b`).MatchString(recipes)
		if !inLoop && !strings.Contains(recipes, "PART="+part) {
			t.Errorf("tools/release-check has no step for the part %s", part)
		}
	}
	tests, err := fs.Glob(os.DirFS(root), "tools/*/*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	if len(tests) == 0 {
		t.Fatal("found no tests under tools")
	}
	for _, file := range tests {
		if !strings.Contains(recipes, "cd "+path.Dir(file)+" && $(GOTEST) ./...") {
			t.Errorf("%s: neither CI nor tools/release-check runs its module's tests", file)
		}
	}
}
