package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

// sourceFile is a parsed Go file. Rules share its syntax tree and must not change it.
type sourceFile struct {
	path   string // relative to the repository
	syntax *ast.File
	fset   *token.FileSet
}

// dir returns the folder of the file's package.
func (f sourceFile) dir() string { return path.Dir(f.path) }

// at returns the position of a node as path:line:column.
func (f sourceFile) at(n ast.Node) string { return f.fset.Position(n.Pos()).String() }

var parsedProduct struct {
	sync.Mutex
	files []sourceFile
}

// productSource returns every Go file but tests and harnesses. It parses them only once.
func productSource(t *testing.T) []sourceFile {
	t.Helper()
	parsedProduct.Lock()
	defer parsedProduct.Unlock()
	if parsedProduct.files == nil {
		var files []sourceFile
		for _, name := range goFiles(t) {
			if !strings.HasSuffix(name, "_test.go") && !isHarness(path.Dir(name)) {
				files = append(files, parseSource(t, name, string(read(t, name))))
			}
		}
		parsedProduct.files = files
	}
	return slices.Clone(parsedProduct.files)
}

// parseSource parses text as if it were the named file, so that a test can give a rule a violation.
func parseSource(t *testing.T, name, text string) sourceFile {
	t.Helper()
	fset := token.NewFileSet()
	syntax, err := parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return sourceFile{path: name, syntax: syntax, fset: fset}
}

// findNodes returns the nodes of type N at or below a node, in source order.
func findNodes[N ast.Node](top ast.Node) []N {
	var found []N
	for node := range ast.Preorder(top) {
		if n, ok := node.(N); ok {
			found = append(found, n)
		}
	}
	return found
}

func TestProductSourceOmitsTestsAndHarnesses(t *testing.T) {
	parsed := map[string]bool{}
	for _, file := range productSource(t) {
		parsed[file.path] = true
	}
	for name, want := range map[string]bool{
		"localtier/doc.go":                               true,
		"internal/harness/rules/doc.go":                  false,
		"internal/catalog/statetable/statetable_test.go": false,
	} {
		if parsed[name] != want {
			t.Errorf("%s: parsed %t, want %t", name, parsed[name], want)
		}
	}
}
