package rules

import (
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"testing"
)

// boundVerbs are the catalog operations that delete rows, take an auditor's tasks or change an epoch.
var boundVerbs = []string{"TrimStream", "TrimStreams", "DeleteStream", "TakeDue", "SetTopologyState"}

// withoutSessionRule are the folders that need not call boundVerbs through dbsession.Run.
var withoutSessionRule = []string{
	"catalog", "internal/catalog/serial", "internal/catalog/verbs", "internal/recovery/journal", // these implement the verbs
	"internal/selftest",         // it times single verbs on its own data
	"internal/recovery/rebuild", // it fills an empty catalog, so it cannot start again halfway
}

func TestWorkIsBoundToItsSession(t *testing.T) {
	packages := map[string][]sourceFile{}
	for _, file := range productSource(t) {
		if !withinAny(file.dir(), withoutSessionRule...) {
			packages[file.dir()] = append(packages[file.dir()], file)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(packages)) {
		for _, place := range unboundVerbs(packages[dir]) {
			t.Errorf("%s can run outside dbsession.Run; see Database sessions in docs/internals/protocols.md", place)
		}
	}
}

func TestSessionRuleFindsViolations(t *testing.T) {
	const (
		helper = "func remove(ctx C) { cat.DeleteStream(ctx) }\n"
		binder = "func paused(ctx C, f func(C)) { dbsession.Run(ctx, cat, f) }\n"
	)
	for source, want := range map[string]int{
		"func A() { cat.TrimStream(ctx) }":                                          1,
		"func A() { trim := cat.TrimStream; trim(ctx) }":                            1,
		"func A() { cat.Arm(ctx, catalog.DutyPurge) }":                              1,
		"func A() { dbsession.Run(ctx, cat, func(ctx C) { cat.TrimStream(ctx) }) }": 0,
		"func A() { dbsession.Run(ctx, cat, func(_ C) { cat.TrimStream(ctx) }) }":   1,
		helper + "func A() { dbsession.Run(ctx, cat, remove) }":                     0,
		helper + "func A() { dbsession.Run(ctx, cat, remove); remove(ctx) }":        1,
		helper + binder + "func A() { paused(ctx, remove) }":                        0,
	} {
		got := unboundVerbs([]sourceFile{parseSource(t, "sample/sample.go", "package sample\n"+source)})
		if len(got) != want {
			t.Errorf("got %q, want %d violations in:\n%s", got, want, source)
		}
	}
}

// sessionGraph says how the functions of one package are reached. It matches them by name.
type sessionGraph struct {
	// binders take a function and pass it on to dbsession.Run.
	binders map[string]bool
	// unboundUsers has, for each name, the functions that use it outside a binder's arguments.
	unboundUsers map[string][]string
	used         map[string]bool
}

// unboundVerbs returns the places where a package can reach one of boundVerbs without a session.
func unboundVerbs(files []sourceFile) (places []string) {
	g := sessionGraph{binders: map[string]bool{}, unboundUsers: map[string][]string{}, used: map[string]bool{}}
	g.findBinders(files)
	verbUsers := map[string]string{} // by place
	for _, file := range files {
		for _, fn := range findNodes[*ast.FuncDecl](file.syntax) {
			for _, verb := range g.addFunction(fn) {
				verbUsers[file.at(verb)] = fn.Name.Name
			}
		}
	}
	for _, place := range slices.Sorted(maps.Keys(verbUsers)) {
		if entry := g.unboundEntry(verbUsers[place], map[string]bool{}); entry != "" {
			places = append(places, place+" (through "+entry+")")
		}
	}
	return places
}

func (g sessionGraph) findBinders(files []sourceFile) {
	var candidates []*ast.FuncDecl
	for _, file := range files {
		for _, fn := range findNodes[*ast.FuncDecl](file.syntax) {
			if len(findNodes[*ast.FuncType](fn.Type.Params)) > 0 {
				candidates = append(candidates, fn)
			}
		}
	}
	for before := -1; before < len(g.binders); {
		before = len(g.binders)
		for _, fn := range candidates {
			if slices.ContainsFunc(findNodes[*ast.CallExpr](fn), g.binds) {
				g.binders[fn.Name.Name] = true
			}
		}
	}
}

func (g sessionGraph) binds(call *ast.CallExpr) bool {
	name := types.ExprString(call.Fun)
	if method, ok := call.Fun.(*ast.SelectorExpr); ok {
		return name == "dbsession.Run" || g.binders[method.Sel.Name]
	}
	return g.binders[name]
}

// addFunction notes the names that fn uses, and returns the verbs that it does not bind itself.
func (g sessionGraph) addFunction(fn *ast.FuncDecl) (verbs []ast.Node) {
	if fn.Body == nil {
		return nil
	}
	for _, name := range findNodes[*ast.Ident](fn.Body) {
		g.used[name.Name] = true
	}
	bound := map[ast.Node]bool{}
	ast.Inspect(fn.Body, func(n ast.Node) bool {
		if bound[n] {
			return false
		}
		switch n := n.(type) {
		case *ast.CallExpr:
			for _, arg := range n.Args {
				bound[arg] = g.binds(n) && takesBoundContext(arg)
			}
			if armsPurge(n) {
				verbs = append(verbs, n)
			}
		case *ast.SelectorExpr:
			if isBoundVerb(n) {
				verbs = append(verbs, n)
			}
		case *ast.Ident:
			g.unboundUsers[n.Name] = append(g.unboundUsers[n.Name], fn.Name.Name)
		}
		return true
	})
	return verbs
}

// takesBoundContext is false for a function literal that could still use its caller's ctx.
func takesBoundContext(arg ast.Expr) bool {
	literal, ok := arg.(*ast.FuncLit)
	return !ok || slices.ContainsFunc(findNodes[*ast.Ident](literal.Type.Params), func(name *ast.Ident) bool { return name.Name == "ctx" })
}

func isBoundVerb(s *ast.SelectorExpr) bool {
	name := types.ExprString(s)
	onlyComputesRow := name == "catalog.TrimStream" || name == "catalog.DeleteStream"
	return slices.Contains(boundVerbs, s.Sel.Name) && !onlyComputesRow
}

func armsPurge(call *ast.CallExpr) bool {
	method, ok := call.Fun.(*ast.SelectorExpr)
	return ok && method.Sel.Name == "Arm" && len(call.Args) > 1 && types.ExprString(call.Args[1]) == "catalog.DutyPurge"
}

// unboundEntry returns a chain of calls that reaches a function from outside the package without a session, or "".
func (g sessionGraph) unboundEntry(name string, seen map[string]bool) string {
	if ast.IsExported(name) || !g.used[name] {
		return name
	}
	seen[name] = true
	for _, user := range g.unboundUsers[name] {
		if seen[user] {
			continue
		}
		if entry := g.unboundEntry(user, seen); entry != "" {
			return entry + ", " + name
		}
	}
	return ""
}
