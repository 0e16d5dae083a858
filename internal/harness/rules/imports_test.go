package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/strandline/strandline"

// root is the repository, seen from this package.
const root = "../../.."

// TestServingLayers keeps the serving rules in the broker: it knows no wire protocol, and the
// protocols reach the writer and the bucket only through it.
func TestServingLayers(t *testing.T) {
	wire := []string{"net/http", "google.golang.org/grpc", "github.com/twmb/franz-go"}
	forbidden := map[string][]string{
		"internal/broker":             wire,
		"internal/chainread":          wire,
		"internal/kafka/topics":       wire,
		"internal/kafka/groups":       wire,
		"internal/server/lag":         wire,
		"internal/kafka/transactions": wire,
		"internal/httpapi":            {module + "/internal/node", module + "/internal/assign"},
		"internal/kafka":              {"net/http", module + "/internal/node", module + "/internal/httpapi"},
		"internal/otlp":               {module + "/internal/node", module + "/internal/httpapi", module + "/coldload", module + "/catalog"},
	}
	storage := regexp.MustCompile(`\b(localtier\.(Writer|Open)|coldload\.(Reader|New)|streamops\.(Manager|New)|erasesearch\.(Searcher|New)|broker\.(Writer|Reader|Trimmer|Log|StreamView))\b|\.(State|Parts|TopicLog|WithAllRows)\(`)
	for _, file := range goFiles(t) {
		dir := path.Dir(file)
		if forbidden[dir] == nil || strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, imported := range importsOf(t, file) {
			if slices.ContainsFunc(forbidden[dir], func(p string) bool { return imported == p || strings.HasPrefix(imported, p+"/") }) {
				t.Errorf("%s imports %s", file, imported)
			}
		}
		if name := storage.Find(read(t, file)); name != nil && layerOf(dir) == "protocol" {
			t.Errorf("%s uses %s: call a broker session instead", file, name)
		}
	}
}

func TestEveryPackageHasDoc(t *testing.T) {
	docs := map[string]bool{}
	for _, file := range goFiles(t) {
		dir := path.Dir(file)
		if _, seen := docs[dir]; !seen {
			docs[dir] = false
		}
		if path.Base(file) != "doc.go" {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, file), nil, parser.ParseComments|parser.PackageClauseOnly)
		if err != nil {
			t.Fatal(err)
		}
		docs[dir] = wordsOf(f.Doc) >= 15
	}
	for dir, ok := range docs {
		if !ok {
			t.Errorf("%s: no doc.go with a package comment that says what the package is for", dir)
		}
	}
}

func wordsOf(doc *ast.CommentGroup) int {
	if doc == nil {
		return 0
	}
	return len(strings.Fields(doc.Text()))
}

// TestSQLStaysInCatalog holds "nothing outside catalog/ contains SQL", but for what
// administers a test's server and knows no table.
func TestSQLStaysInCatalog(t *testing.T) {
	for _, file := range goFiles(t) {
		if layerOf(path.Dir(file)) == "catalog" || strings.HasPrefix(file, "internal/harness/pgserver/") || strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, imported := range importsOf(t, file) {
			if imported == "database/sql" || strings.HasPrefix(imported, "github.com/jackc/pgx/") {
				t.Errorf("%s imports %s: all SQL stands in catalog/", file, imported)
			}
		}
	}
}

// Importing net/http/pprof would publish the profiles of any program that embeds the library and serves the default mux.
func TestOnlyTheCommandImportsPprof(t *testing.T) {
	for _, file := range goFiles(t) {
		if layerOf(path.Dir(file)) != "command" && slices.Contains(importsOf(t, file), "net/http/pprof") {
			t.Errorf("%s imports net/http/pprof", file)
		}
	}
}

func goFiles(t *testing.T) []string {
	t.Helper()
	var files []string
	err := fs.WalkDir(os.DirFS(root), ".", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (p == "tools" || p == "bin" || p == "demo" || p == "testdata" || (strings.HasPrefix(d.Name(), ".") && p != ".")) {
			return fs.SkipDir
		}
		if d.IsDir() && p != "." {
			if _, err := os.Stat(filepath.Join(root, p, "go.mod")); err == nil {
				return fs.SkipDir // a module of its own: what it imports is no dependency of ours
			}
		}
		if strings.HasSuffix(p, ".go") {
			files = append(files, p)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func importsOf(t *testing.T, file string) []string {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, file), nil, parser.ImportsOnly)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, spec := range f.Imports {
		p, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, p)
	}
	return out
}
