package rules

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// serverOnly are the heavy modules that would make a program which embeds the library large and slow to build.
var serverOnly = []string{
	"github.com/bufbuild/protocompile",
	"github.com/parquet-go",
	"github.com/prometheus",
	"github.com/spf13/cobra",
	"github.com/twmb/avro",
	"github.com/twmb/franz-go",
	"go.opentelemetry.io",
	"google.golang.org/grpc",
	"google.golang.org/protobuf",
}

func TestLibraryLinksNoHeavyDependency(t *testing.T) {
	for _, name := range linkedPackages(t, module) {
		if withinAny(name, serverOnly...) {
			t.Errorf("the library links %s; let internal/cli pass in the code that needs it", name)
		}
	}
}

func TestOTLPJSONLinksNoStorageClient(t *testing.T) {
	linked := linkedPackages(t, module+"/otlpjson")
	for _, name := range linked {
		if withinAny(name, "github.com/aws", "github.com/minio", "github.com/jackc", "modernc.org") {
			t.Errorf("otlpjson links %s, which is part of a database or S3 client", name)
		}
	}
	checkPinned(t, "linked-by-otlpjson.txt", linked)
}

// linkedPackages returns a package and its dependencies outside the standard library, on linux/amd64.
func linkedPackages(t *testing.T, name string) []string {
	t.Helper()
	// The test cache does not see what a subprocess reads, so this process reads the same files.
	productSource(t)
	read(t, "go.mod")

	var stderr strings.Builder
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", name)
	list.Env = append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0")
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list %s: %v\n%s", name, err, &stderr)
	}
	return strings.Fields(string(out))
}

func checkPinned(t *testing.T, file string, linked []string) {
	t.Helper()
	file = "internal/harness/rules/testdata/" + file
	pinned := strings.Fields(string(read(t, file)))
	for _, name := range linked {
		if !slices.Contains(pinned, name) {
			t.Errorf("%s is now linked; remove the import, or add it to %s", name, file)
		}
	}
	for _, name := range pinned {
		if !slices.Contains(linked, name) {
			t.Errorf("%s is no longer linked; remove it from %s", name, file)
		}
	}
}
