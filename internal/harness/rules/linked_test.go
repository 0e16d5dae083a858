package rules

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// maxLibraryPackages keeps a program that embeds the library small and quick to build.
const maxLibraryPackages = 330

// serverOnly are the modules for gRPC, OTLP, schemas and Parquet, which the embedded library cannot use.
var serverOnly = []string{
	"github.com/bufbuild/protocompile",
	"github.com/parquet-go",
	"github.com/twmb/avro",
	"go.opentelemetry.io",
	"google.golang.org/grpc",
	"google.golang.org/protobuf",
}

func TestLibraryLinksFewPackages(t *testing.T) {
	linked := linkedPackages(t, module)
	if len(linked) > maxLibraryPackages {
		t.Errorf("the library links %d packages outside the standard library, and the limit is %d", len(linked), maxLibraryPackages)
	}
	for _, name := range linked {
		if withinAny(name, serverOnly...) {
			t.Errorf("the library links %s; let internal/cli pass in the code that needs it", name)
		}
	}
	// The import tables already govern this module's own packages.
	foreign := slices.DeleteFunc(linked, func(name string) bool { return within(name, module) })
	checkPinned(t, "linked-by-library.txt", foreign)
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
