package rules

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// importRules maps each folder to the folders that its packages may import, besides their own.
type importRules map[string][]string

// readImportRules parses the tables of docs/internals/architecture.md, which are the only copy of the rules.
func readImportRules(t *testing.T) importRules {
	t.Helper()
	row := regexp.MustCompile("(?m)^\\| `([a-z./]+)/` \\|.*\\| ([^|]+) \\|$")
	page := string(read(t, "docs/internals/architecture.md"))
	_, coreTable, _ := strings.Cut(page, "\n### The storage core\n")
	var core []string
	for _, m := range row.FindAllStringSubmatch(coreTable, -1) {
		core = append(core, m[1])
	}
	rules := importRules{}
	for _, m := range row.FindAllStringSubmatch(page, -1) {
		var allowed []string
		for name := range strings.SplitSeq(m[2], ", ") {
			if name == "the core" {
				allowed = append(allowed, core...)
			} else {
				allowed = append(allowed, name, "internal/"+name)
			}
		}
		rules[m[1]] = allowed
	}
	return rules
}

// folderOf returns the nearest folder of a package that has a rule, or "".
func (r importRules) folderOf(dir string) string {
	for r[dir] == nil {
		if dir = path.Dir(dir); dir == "." {
			return ""
		}
	}
	return dir
}

func (r importRules) allows(dir, target string) bool {
	if isHarness(target) && !isHarness(dir) {
		return false
	}
	folder := r.folderOf(dir)
	return within(target, folder) || isHarness(dir) && within(target, "internal") ||
		slices.ContainsFunc(r[folder], func(allowed string) bool { return allowed == "all" || within(target, allowed) })
}

func within(dir, folder string) bool { return strings.HasPrefix(dir+"/", folder+"/") }

// isHarness also recognises the test helpers of the public packages, which cannot move.
func isHarness(dir string) bool {
	return within(dir, "internal/harness") || strings.HasSuffix(dir, "test") || strings.HasPrefix(dir, "objstore/fault")
}

func isImporter(dir string) bool {
	return within(dir, "internal/kafka/importer") || within(dir, "internal/kafka/kafkaclient")
}

// mayUseKafkaClient keeps Kafka clients out of the server's packages and the embedded library.
func mayUseKafkaClient(dir, imported string) bool {
	if isHarness(dir) || isImporter(dir) {
		return true
	}
	if isImporter(strings.TrimPrefix(imported, module+"/")) {
		return within(dir, "cmd")
	}
	return imported != "github.com/twmb/franz-go/pkg/kgo" && imported != "github.com/twmb/franz-go/pkg/kadm"
}

func TestImportTable(t *testing.T) {
	rules, files := readImportRules(t), goFiles(t)
	if len(files) < 50 {
		t.Fatalf("found only %d Go files under %s", len(files), root)
	}
	for _, file := range files {
		dir := path.Dir(file)
		if rules.folderOf(dir) == "" {
			t.Errorf("%s is in no layer; move it to a folder that docs/internals/architecture.md lists", file)
			continue
		}
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, imported := range importsOf(t, file) {
			if target := path.Clean("." + strings.TrimPrefix(imported, module)); within(imported, module) && !rules.allows(dir, target) {
				t.Errorf("%s imports %s; see the rule for %s/ in docs/internals/architecture.md", file, imported, rules.folderOf(dir))
			}
			if !mayUseKafkaClient(dir, imported) {
				t.Errorf("%s imports the Kafka client %s, which is only for the importer and tests", file, imported)
			}
		}
	}
}

func TestNoLayerMayImportAHigherOne(t *testing.T) {
	rules := readImportRules(t)
	for _, upwards := range [][]string{
		{"internal/base/a", "segment", "internal/storage/a", "internal/state/a", "coldload", "internal/core/a", "auditor", "internal/service/a", "internal/protocol/a", "internal/selftest/a"},
		{"localtier/wal", "localtier", "internal/protocol/a", ".", "internal/harness/a"},
		{"client", "catalog", "cmd/a", "internal/harness/faultstore"},
	} {
		for i, dir := range upwards {
			for _, above := range upwards[i+1:] {
				if rules.allows(dir, above) {
					t.Errorf("%s may import %s", dir, above)
				}
			}
		}
	}
	if folder := rules.folderOf("internal/a"); folder != "" {
		t.Errorf("a package directly under internal has the rule of %s", folder)
	}
}
