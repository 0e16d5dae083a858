package rules

import (
	"go/ast"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
)

// catalogAssertions lists the type assertions on a catalog, by folder and type. None finds a method.
var catalogAssertions = map[string]string{
	"internal/auditor/dryrun *sqlite.DB":   "copies the driver's tables, and refuses any other catalog",
	"internal/auditor/dryrun *postgres.DB": "copies the driver's tables, and refuses any other catalog",
}

// A type assertion fails behind a wrapper, and the code then skips what it was looking for.
func TestNoCatalogMethodIsDiscovered(t *testing.T) {
	files, used := productSource(t), map[string]bool{}
	interfaces := catalogInterfaces(files)
	for _, file := range files {
		for _, target := range catalogDiscoveries(file, interfaces) {
			name := file.dir() + " " + types.ExprString(target)
			used[name] = true
			if catalogAssertions[name] == "" {
				t.Errorf("%s asserts that a catalog is a %s; add the method to catalog.Catalog instead", file.at(target), types.ExprString(target))
			}
		}
	}
	for name := range catalogAssertions {
		if !used[name] {
			t.Errorf("the assertion %q no longer exists; remove it from catalogAssertions", name)
		}
	}
}

func TestCatalogDiscoveriesAreFound(t *testing.T) {
	const declarations = `package p
		type planner interface{ Plan(context.Context, catalog.PlanRequest) (catalog.Plan, error) }
		type wider interface{ planner }
		type closer interface{ Close() error }
	`
	interfaces := catalogInterfaces(append(productSource(t), parseSource(t, "p/p.go", declarations)))
	for body, want := range map[string]int{
		"_ = x.(catalog.StateStore)": 1,
		"_ = x.(planner)":            1,
		"_ = x.(wider)":              1,
		"_ = x.(interface{ Timeline(context.Context) (string, error) })": 1,
		"_ = x.(*postgres.DB)":                   1,
		"_ = o.Catalog.(interface{ Unheard() })": 1,
		"_ = any(cat).(T)":                       1,
		"switch x.(type) { case planner, *sqlite.DB: case string, nil: }": 2,
		"_ = x.(closer)":              0,
		"_ = x.(catalog.PlanRequest)": 0,
	} {
		file := parseSource(t, "p/p.go", "package p; func f() { "+body+" }")
		if got := len(catalogDiscoveries(file, interfaces)); got != want {
			t.Errorf("%s: found %d, want %d", body, got, want)
		}
	}
}

var namesACatalog = regexp.MustCompile(`(\bcat|[cC]atalog|\bDirect)(\(\))?\)?$`)

// catalogDiscoveries returns the types of the assertions and type switches whose operand is named
// like a catalog, or that look for a driver or for an interface with a catalog's method.
func catalogDiscoveries(file sourceFile, interfaces map[string]bool) (found []ast.Expr) {
	check := func(operand, target ast.Expr) {
		isDriver := slices.Contains([]string{"*postgres.DB", "*sqlite.DB"}, types.ExprString(target))
		if isDriver || namesACatalog.MatchString(types.ExprString(operand)) || hasCatalogMethod(file, target, interfaces) {
			found = append(found, target)
		}
	}
	for _, assertion := range findNodes[*ast.TypeAssertExpr](file.syntax) {
		if assertion.Type != nil {
			check(assertion.X, assertion.Type)
		}
	}
	for _, typeSwitch := range findNodes[*ast.TypeSwitchStmt](file.syntax) {
		operand := findNodes[*ast.TypeAssertExpr](typeSwitch.Assign)[0].X
		for _, statement := range typeSwitch.Body.List {
			for _, target := range findNodes[*ast.CaseClause](statement)[0].List {
				check(operand, target)
			}
		}
	}
	return found
}

// catalogInterfaces returns the interfaces that declare or embed a catalog's method, as package.Name.
func catalogInterfaces(files []sourceFile) map[string]bool {
	declared := make([][]*ast.TypeSpec, len(files))
	for i, file := range files {
		declared[i] = findNodes[*ast.TypeSpec](file.syntax)
	}
	found := map[string]bool{}
	for known := -1; known < len(found); {
		known = len(found)
		for i, file := range files {
			for _, spec := range declared[i] {
				if hasCatalogMethod(file, spec.Type, found) {
					found[file.syntax.Name.Name+"."+spec.Name.Name] = true
				}
			}
		}
	}
	return found
}

func hasCatalogMethod(file sourceFile, typ ast.Expr, interfaces map[string]bool) bool {
	switch typ := typ.(type) {
	case *ast.Ident:
		return interfaces[file.syntax.Name.Name+"."+typ.Name]
	case *ast.SelectorExpr:
		return interfaces[types.ExprString(typ)]
	case *ast.InterfaceType:
		return slices.ContainsFunc(typ.Methods.List, func(member *ast.Field) bool {
			if signature, isMethod := member.Type.(*ast.FuncType); isMethod {
				return isCatalogMethod(file, member.Names[0].Name, signature)
			}
			return hasCatalogMethod(file, member.Type, interfaces)
		})
	}
	return false
}

// isCatalogMethod compares the name and the type of the first result, which tell a bucket's Settings from a catalog's.
func isCatalogMethod(file sourceFile, name string, signature *ast.FuncType) bool {
	if name == "Close" || signature.Results == nil {
		return false
	}
	result := types.ExprString(signature.Results.List[0].Type)
	for _, of := range []reflect.Type{reflect.TypeFor[catalog.Catalog](), reflect.TypeFor[catalog.Server]()} {
		if m, ok := of.MethodByName(name); ok {
			want := m.Type.Out(0).String()
			return result == want || result == strings.ReplaceAll(want, file.syntax.Name.Name+".", "")
		}
	}
	return false
}
