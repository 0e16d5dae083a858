package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// testSet maps an import path to the names of top-level tests.
type testSet map[string][]string

// symbol is a top-level declaration, or all unexported methods of one name in a package.
type symbol struct {
	pkg, name string
	method    bool
	testOnly  bool // only test files can name it
}

// scope is what the names in a file can refer to.
type scope struct {
	pkg     string
	imports map[string]string // by name
	isTest  bool
}

// graph records which declarations mention which. It matches names without checking types, so it
// can hold too many edges: at worst, a test runs once more than it had to.
type graph struct {
	users    map[symbol][]symbol
	tests    map[symbol]string // to the import path of the package under test
	pkgNames map[string]string
}

var testName = regexp.MustCompile(`^(Test|Fuzz)($|[^a-z])`)

// short is what makes a test long.
var short = symbol{pkg: "testing", name: "Short"}

// readGraph parses the module in dir.
func readGraph(dir string) (graph, error) {
	packages, err := listPackages(dir, "./...")
	if err != nil {
		return graph{}, err
	}
	g := graph{users: map[symbol][]symbol{}, tests: map[symbol]string{}, pkgNames: map[string]string{}}
	for _, p := range packages {
		g.pkgNames[p.ImportPath] = p.Name
	}
	for _, p := range packages {
		for _, name := range slices.Concat(p.GoFiles, p.TestGoFiles, p.XTestGoFiles) {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return graph{}, err
			}
			g.addFile(p, file, strings.HasSuffix(name, "_test.go"))
		}
	}
	return g, nil
}

// testsReaching returns the tests that can reach one of the targets, through helpers in any of the
// module's packages or through TestMain.
func (g graph) testsReaching(targets ...symbol) testSet {
	tests := testSet{}
	for s := range g.reaching(targets) {
		if pkg, ok := g.tests[s]; ok {
			tests[pkg] = append(tests[pkg], s.name)
		}
	}
	for _, names := range tests {
		slices.Sort(names)
	}
	return tests
}

// reaching returns the symbols that mention a target, directly or through others.
func (g graph) reaching(targets []symbol) map[symbol]bool {
	found := map[symbol]bool{}
	for queue := slices.Clone(targets); len(queue) > 0; queue = queue[1:] {
		for _, user := range g.users[queue[0]] {
			if !found[user] {
				found[user] = true
				queue = append(queue, user)
			}
		}
	}
	return found
}

// addEdge records that user, in the given scope, mentions the name of used.
func (g graph) addEdge(in scope, user, used symbol) {
	g.users[used] = append(g.users[used], user)
	if in.isTest {
		used.testOnly = true
		g.users[used] = append(g.users[used], user)
	}
}

func (g graph) addFile(p listedPackage, file *ast.File, isTest bool) {
	in := scope{pkg: p.ImportPath, imports: g.importsOf(file), isTest: isTest}
	if file.Name.Name != p.Name {
		in.pkg += "_test"
	}
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			s := funcSymbol(in, decl)
			g.addMentions(in, s, decl.Type)
			if decl.Body != nil {
				g.addMentions(in, s, decl.Body)
			}
			if isTest && decl.Recv == nil && s.name != "TestMain" && testName.MatchString(s.name) {
				g.tests[s] = p.ImportPath
				for _, setup := range []string{"TestMain", "init"} {
					g.addEdge(in, s, symbol{pkg: p.ImportPath, name: setup})
					g.addEdge(in, s, symbol{pkg: p.ImportPath + "_test", name: setup})
				}
			}
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				for _, name := range declaredNames(spec) {
					g.addMentions(in, symbol{pkg: in.pkg, name: name.Name, testOnly: isTest}, spec)
				}
			}
		}
	}
}

// importsOf maps the names under which a file knows packages to their paths.
func (g graph) importsOf(file *ast.File) map[string]string {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		importPath := strings.Trim(spec.Path.Value, "\"`")
		name, ours := g.pkgNames[importPath]
		if spec.Name != nil {
			name = spec.Name.Name
		} else if !ours {
			name = path.Base(importPath)
		}
		imports[name] = importPath
	}
	return imports
}

// funcSymbol counts an exported method as part of its type, because code that is not parsed
// here can call it through an interface.
func funcSymbol(in scope, decl *ast.FuncDecl) symbol {
	if decl.Recv != nil && decl.Name.IsExported() {
		for node := range ast.Preorder(decl.Recv.List[0].Type) {
			if receiver, ok := node.(*ast.Ident); ok {
				return symbol{pkg: in.pkg, name: receiver.Name}
			}
		}
	}
	return symbol{pkg: in.pkg, name: decl.Name.Name, method: decl.Recv != nil, testOnly: in.isTest}
}

func declaredNames(spec ast.Spec) []*ast.Ident {
	switch spec := spec.(type) {
	case *ast.ValueSpec:
		return slices.DeleteFunc(slices.Clone(spec.Names), func(name *ast.Ident) bool { return name.Name == "_" })
	case *ast.TypeSpec:
		return []*ast.Ident{spec.Name}
	}
	return nil
}

func (g graph) addMentions(in scope, user symbol, root ast.Node) {
	ast.Inspect(root, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Ident:
			g.addEdge(in, user, symbol{pkg: in.pkg, name: node.Name})
		case *ast.SelectorExpr:
			if x, ok := node.X.(*ast.Ident); ok && in.imports[x.Name] != "" {
				g.addEdge(in, user, symbol{pkg: in.imports[x.Name], name: node.Sel.Name})
			}
			g.addEdge(in, user, symbol{pkg: in.pkg, name: node.Sel.Name, method: true})
			g.addMentions(in, user, node.X)
			return false
		case *ast.InterfaceType:
			// Through an interface, other files can call a method that a test file declares.
			for _, field := range node.Methods.List {
				for _, name := range field.Names {
					method := symbol{pkg: in.pkg, name: name.Name, method: true}
					g.addEdge(scope{isTest: true}, method, method)
				}
			}
		}
		return true
	})
}
