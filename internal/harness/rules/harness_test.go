package rules

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// harnesses exist for tests, as do their subpackages and every package whose name ends in "test".
var harnesses = []string{
	"internal/harness/auditfigures", "internal/harness/catalogfigures", "internal/harness/child", "internal/harness/cluster", "internal/harness/crashpoints",
	"internal/harness/demo", "internal/harness/e2e", "internal/harness/payload", "internal/harness/pgserver", "internal/harness/powercut",
	"internal/harness/realstore", "internal/harness/rules", "internal/harness/sim", "internal/harness/vulncheck",
	"objstore/faultproxy", "objstore/faultstore",
}

func isHarness(dir string) bool {
	return strings.HasSuffix(dir, "test") || slices.ContainsFunc(harnesses, func(h string) bool { return strings.HasPrefix(dir+"/", h+"/") })
}

func TestProductImportsNoHarness(t *testing.T) {
	for _, file := range goFiles(t) {
		if strings.HasSuffix(file, "_test.go") || isHarness(path.Dir(file)) {
			continue
		}
		for _, imported := range importsOf(t, file) {
			if target, ours := strings.CutPrefix(imported, module+"/"); ours && isHarness(target) {
				t.Errorf("%s imports the test harness %s", file, target)
			}
			if imported == "github.com/twmb/franz-go/pkg/kgo" {
				t.Errorf("%s imports a Kafka client, which is only for tests", file)
			}
		}
	}
}
