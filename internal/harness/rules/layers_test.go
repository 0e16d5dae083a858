package rules

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// layerOf returns the layer that names a package's nearest folder, or "".
func layerOf(dir string) string {
	for {
		for name, l := range layers {
			if slices.Contains(strings.Fields(l.folders), dir) {
				return name
			}
		}
		if dir = path.Dir(dir); dir == "." {
			return ""
		}
	}
}

func mayImport(dir, target string) bool {
	if isHarness(dir) {
		return true
	}
	if isHarness(target) {
		return false
	}
	own := layerOf(dir)
	allowed := append(strings.Fields(layers[own].imports), own)
	return slices.ContainsFunc(allowed, func(name string) bool {
		return name == "all" || name == layerOf(target) || name == target
	})
}

func within(dir, folder string) bool { return strings.HasPrefix(dir+"/", folder+"/") }

// isHarness also recognises the test helpers that are stored beside the code that they test.
func isHarness(dir string) bool {
	return within(dir, "internal/harness") || strings.HasSuffix(dir, "test")
}

func isImporter(dir string) bool {
	return withinAny(dir, "internal/kafka/importer", "internal/kafka/kafkaclient", "internal/recovery/undelete")
}

// mayUseKafkaClient keeps Kafka clients out of the server's packages and the embedded library.
func mayUseKafkaClient(dir, imported string) bool {
	if isHarness(dir) || isImporter(dir) {
		return true
	}
	if isImporter(strings.TrimPrefix(imported, module+"/")) {
		return layerOf(dir) == "command"
	}
	return imported != "github.com/twmb/franz-go/pkg/kgo" && imported != "github.com/twmb/franz-go/pkg/kadm"
}

func TestImportTable(t *testing.T) {
	files := goFiles(t)
	if len(files) < 50 {
		t.Fatalf("found only %d Go files under %s", len(files), root)
	}
	for _, file := range files {
		dir := path.Dir(file)
		if layerOf(dir) == "" {
			t.Errorf("%s is in no layer; add its folder to layertable_test.go", file)
			continue
		}
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, imported := range importsOf(t, file) {
			target := path.Clean("." + strings.TrimPrefix(imported, module))
			if within(imported, module) && !mayImport(dir, target) {
				t.Errorf("%s imports %s; see the layer %q in layertable_test.go", file, imported, layerOf(dir))
			}
			if !mayUseKafkaClient(dir, imported) {
				t.Errorf("%s imports the Kafka client %s, which is only for the importer and tests", file, imported)
			}
		}
	}
}

func TestLayersNameWhatExists(t *testing.T) {
	owners := map[string]string{}
	for name, l := range layers {
		for _, folder := range strings.Fields(l.folders) {
			if _, err := os.Stat(filepath.Join(root, folder)); err != nil {
				t.Errorf("layer %s: %v", name, err)
			}
			if other, taken := owners[folder]; taken {
				t.Errorf("%s is in the layers %s and %s", folder, name, other)
			}
			owners[folder] = name
		}
		for _, imported := range strings.Fields(l.imports) {
			_, isLayer := layers[imported]
			if !isLayer && imported != "all" && layerOf(imported) == "" {
				t.Errorf("layer %s imports %s, which is neither a layer nor a folder of one", name, imported)
			}
		}
	}
}

func TestNoLayerMayImportAHigherOne(t *testing.T) {
	for _, upwards := range [][]string{
		{"internal/base/a", "segment", "internal/bucket/a", "internal/mirror", "coldload", "internal/streams/streamops", "internal/auditor", "internal/broker", "internal/httpapi", "internal/selftest/a"},
		{"localtier/wal", "localtier", "internal/kafka/a", ".", "internal/harness/a"},
		{"client", "catalog", "internal/cli", "internal/harness/faultstore"},
	} {
		for i, dir := range upwards {
			for _, above := range upwards[i+1:] {
				if mayImport(dir, above) {
					t.Errorf("%s may import %s", dir, above)
				}
			}
		}
	}
	if name := layerOf("internal/a"); name != "" {
		t.Errorf("a new subject under internal is in the layer %s", name)
	}
}

func TestCoreImportsOnlyWhatKafkaStores(t *testing.T) {
	core := append(strings.Fields(storageCore), "state", "storage", "base")
	for _, file := range goFiles(t) {
		target := path.Dir(file)
		if !within(target, "internal/kafka") || within(target, "internal/kafka/stored") {
			continue
		}
		if slices.Contains(core, layerOf(target)) {
			t.Fatalf("%s is in the layer %s, which the storage core may import; move it to internal/kafka/stored", target, layerOf(target))
		}
	}
}

// The top level is the public API, so a new folder there is a promise to users.
func TestTopLevelHasOnlyPublicPackages(t *testing.T) {
	public := strings.Fields(`. cmd/strandline client coldload localtier localtier/wal orphan otlpjson probe prommetrics reap segment settle
		catalog catalog/postgres catalog/sqlite
		objstore objstore/azurestore objstore/fsstore objstore/gcsstore objstore/miniostore objstore/s3store`)
	for _, file := range goFiles(t) {
		dir := path.Dir(file)
		isInternal := slices.Contains(strings.Split(dir, "/"), "internal")
		if !isInternal && !slices.Contains(public, dir) {
			t.Fatalf("%s is importable by other modules; move it under internal", dir)
		}
	}
}
