package rules

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

var (
	// footerDecoders are the functions of segment that turn bytes into a footer.
	footerDecoders = []string{"ReadFooterSized", "OpenTail", "DecodeFooter", "ParseTrailer"}
	// rangedReads are the methods of a store that read footers and chunks. Records are read whole.
	rangedReads = []string{"ReadSuffix", "ReadRange", "ReadInto"}
	// copyReaders are the exported functions that read one bucket's copy.
	copyReaders = []string{"objread.Footer", "absorb.Read", "slotread.NewChunks"}
)

// objectReadViolations reports the code that decodes a footer or chooses a copy without objread.
func objectReadViolations(files []sourceFile) (found []string) {
	readers := findStoreReaders(files)
	for _, file := range files {
		if withinAny(file.dir(), "segment", "internal/bucket/objread") {
			continue
		}
		for _, name := range findNodes[*ast.SelectorExpr](file.syntax) {
			if slices.Contains(footerDecoders, name.Sel.Name) {
				found = append(found, file.at(name)+" decodes a footer; use objread.Footer or objread.AnyFooter")
			}
		}
		for node := range ast.Preorder(file.syntax) {
			variables, body := loopVariables(node)
			if body != nil && endsOnSuccess(body) && readers.readsFrom(file.dir(), body, variables) {
				found = append(found, file.at(node)+" chooses among the copies of an object; use objread.Any")
			}
		}
	}
	return found
}

// loopVariables returns a nil body if the node is not a loop.
func loopVariables(node ast.Node) (names []string, body *ast.BlockStmt) {
	var variables []ast.Expr
	switch loop := node.(type) {
	case *ast.RangeStmt:
		variables, body = []ast.Expr{loop.Key, loop.Value}, loop.Body
	case *ast.ForStmt:
		if init, ok := loop.Init.(*ast.AssignStmt); ok {
			variables, body = init.Lhs, loop.Body
		}
	}
	for _, v := range variables {
		if name, ok := v.(*ast.Ident); ok {
			names = append(names, name.Name)
		}
	}
	return names, body
}

// endsOnSuccess reports whether a loop has an exit that is not a failure. A loop without one
// visits every copy, as fsck and replication do, and chooses none.
func endsOnSuccess(body *ast.BlockStmt) (ends bool) {
	ast.Inspect(body, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncLit:
			return false
		case *ast.IfStmt:
			return n.Else != nil || types.ExprString(n.Cond) != "err != nil"
		case *ast.ReturnStmt:
			ends = ends || !returnsNewError(n)
		case *ast.BranchStmt:
			ends = ends || n.Tok == token.BREAK
		}
		return true
	})
	return ends
}

func returnsNewError(ret *ast.ReturnStmt) bool {
	return slices.ContainsFunc(ret.Results, func(result ast.Expr) bool {
		call, ok := result.(*ast.CallExpr)
		return ok && slices.Contains([]string{"fmt.Errorf", "errors.Join", "context.Cause"}, types.ExprString(call.Fun))
	})
}

// storeReaders has the functions that read footers or chunks from a store that they are given,
// directly or through others of their package. The value is the position of that parameter.
type storeReaders map[storeReader]int

type storeReader struct{ dir, name string }

func findStoreReaders(files []sourceFile) storeReaders {
	readers := storeReaders{}
	for known := -1; known < len(readers); {
		known = len(readers)
		for _, file := range files {
			for _, decl := range file.syntax.Decls {
				if fn, ok := decl.(*ast.FuncDecl); ok && fn.Body != nil {
					readers.add(file.dir(), fn)
				}
			}
		}
	}
	return readers
}

func (r storeReaders) add(dir string, fn *ast.FuncDecl) {
	position := 0
	for _, field := range fn.Type.Params.List {
		kind := types.ExprString(field.Type)
		for _, name := range field.Names {
			if kind == "*objstore.Store" && r.readsFrom(dir, fn.Body, []string{name.Name}) {
				r[storeReader{dir, fn.Name.Name}] = position
			}
			if strings.HasPrefix(kind, "func(*objstore.Store)") { // a callback may read
				r[storeReader{dir, name.Name}] = 0
			}
			position++
		}
	}
}

// readsFrom reports whether a block reads from a store that depends on one of the variables.
func (r storeReaders) readsFrom(dir string, body *ast.BlockStmt, variables []string) bool {
	depends := func(e ast.Expr) bool {
		return slices.ContainsFunc(findNodes[*ast.Ident](e), func(id *ast.Ident) bool { return slices.Contains(variables, id.Name) })
	}
	for _, assign := range findNodes[*ast.AssignStmt](body) {
		if _, isCall := assign.Rhs[0].(*ast.CallExpr); !isCall && depends(assign.Rhs[0]) {
			variables = append(variables, types.ExprString(assign.Lhs[0]))
		}
	}
	return slices.ContainsFunc(findNodes[*ast.CallExpr](body), func(call *ast.CallExpr) bool {
		store := r.storeOf(dir, call)
		return store != nil && depends(store)
	})
}

// storeOf returns the store that a call reads from, or nil.
func (r storeReaders) storeOf(dir string, call *ast.CallExpr) ast.Expr {
	name := types.ExprString(call.Fun)
	if slices.Contains(copyReaders, name) {
		return call.Args[1]
	}
	if method, ok := call.Fun.(*ast.SelectorExpr); ok {
		name = method.Sel.Name
		if slices.Contains(rangedReads, name) {
			return method.X
		}
	}
	if position, ok := r[storeReader{dir, name}]; ok && position < len(call.Args) {
		return call.Args[position]
	}
	return nil
}

func TestObjectsHaveOneReader(t *testing.T) {
	for _, violation := range objectReadViolations(productSource(t)) {
		t.Error(violation)
	}
}

func TestObjectReaderRuleCatchesViolations(t *testing.T) {
	const helpers = `package settle
		func outer(ctx context.Context, s *objstore.Store) error { return inner(s) }
		func inner(s *objstore.Store) error { return s.ReadInto(ctx, key, 0, body) }
	`
	for body, want := range map[string]int{
		`segment.ReadFooterSized(segment.TailBytes, read)`: 1,
		`decode := seg.OpenTail`:                           1,
		`for _, s := range set { if _, _, err := s.ReadRange(ctx, key, 0, 1); err == nil { break } }`:           1,
		`for i := 0; i < n; i++ { if t, err := objread.Footer(ctx, set[i], o); err == nil { return t } }`:       1,
		`for _, s := range set { b := absorb.Bucket{Set: objstore.Set{s}}; return absorb.Read(ctx, b, c, id) }`: 1,
		`for _, s := range set { if err := outer(ctx, s); err != nil { continue }; return nil }`:                1,
		`for _, s := range set { if try(s) == nil { return nil } }`:                                             1,
		`for _, s := range set { if err := outer(ctx, s); err != nil { return err } }`:                          0,
		`for _, key := range keys { return store.ReadRange(ctx, key, 0, 1) }`:                                   0,
		`objread.Any(ctx, set, inner)`: 0,
	} {
		file := parseSource(t, "settle/sample.go", helpers+"func f(try func(*objstore.Store) error) {"+body+"}")
		if got := objectReadViolations([]sourceFile{file}); len(got) != want {
			t.Errorf("%s: got %q, want %d violations", body, got, want)
		}
	}
}
