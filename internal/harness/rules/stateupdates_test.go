package rules

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	stateWrite   = regexp.MustCompile(`\.UpdateState$|^statetable\.(Update|UpdateAll|Writable)$`)
	conflictTest = regexp.MustCompile(`^(\w+\.)?Is\w*\(.*catalog\.ErrConflict|[!=]= catalog\.ErrConflict$`)
	indexInRange = regexp.MustCompile(`^\w+ < len\(`)
)

// builtOnState are the layers that write state records, or are built on those that do.
var builtOnState = strings.Fields("state core partitions service protocol localtier shardparts wal server command")

// handWrittenConflictLoops returns the loops that repeat an attempt and test for catalog.ErrConflict,
// directly or through a predicate. It covers the packages that write state records or are built on
// those that do; the others get conflicts only from the catalog's other operations.
func handWrittenConflictLoops(files []sourceFile) (found []string) {
	writesState := map[string]bool{}
	for _, file := range files {
		writes := slices.ContainsFunc(findNodes[*ast.SelectorExpr](file.syntax), func(e *ast.SelectorExpr) bool {
			return stateWrite.MatchString(types.ExprString(e))
		})
		if writes || slices.Contains(builtOnState, layerOf(file.dir())) {
			writesState[file.dir()] = true
		}
	}
	predicates := conflictPredicates(files)
	for _, file := range files {
		if !writesState[file.dir()] || file.path == "internal/catalog/statetable/retry.go" {
			continue
		}
		for _, loop := range findNodes[ast.Stmt](file.syntax) {
			if repeatsAttempt(loop) && testsForConflict(file, loop, predicates) {
				found = append(found, file.at(loop))
			}
		}
	}
	return found
}

// conflictPredicates returns the functions and methods from error to bool that test for a conflict, as package.name.
func conflictPredicates(files []sourceFile) map[string]bool {
	names := map[string]bool{}
	for _, file := range files {
		for _, fn := range findNodes[*ast.FuncDecl](file.syntax) {
			if strings.HasSuffix(types.ExprString(fn.Type), "error) bool") && hasOwnExpr(fn, conflictTest) {
				names[file.syntax.Name.Name+"."+fn.Name.Name] = true
			}
		}
	}
	return names
}

func testsForConflict(file sourceFile, loop ast.Stmt, predicates map[string]bool) bool {
	return hasOwnExpr(loop, conflictTest) || slices.ContainsFunc(ownNodes[*ast.CallExpr](loop), func(call *ast.CallExpr) bool {
		callee := types.ExprString(call.Fun)
		local := file.syntax.Name.Name + "." + callee[strings.LastIndex(callee, ".")+1:]
		return predicates[callee] || predicates[local]
	})
}

// repeatsAttempt reports whether a statement is a loop that does not visit the items of a collection.
func repeatsAttempt(s ast.Stmt) bool {
	switch loop := s.(type) {
	case *ast.ForStmt:
		return !hasOwnExpr(loop.Cond, indexInRange)
	case *ast.RangeStmt:
		if loop.Key == nil {
			return true
		}
		_, iterates := loop.X.(*ast.CallExpr)
		indexes := slices.ContainsFunc(findNodes[*ast.IndexExpr](loop.Body), func(e *ast.IndexExpr) bool {
			return types.ExprString(e.Index) == types.ExprString(loop.Key)
		})
		return loop.Value == nil && !iterates && !indexes
	}
	return false
}

func TestStateUpdatesShareOneLoop(t *testing.T) {
	for _, place := range handWrittenConflictLoops(productSource(t)) {
		t.Errorf("%s: this loop repeats after a conflict; use statetable.Update or statetable.Retry", place)
	}
}

func TestStateUpdateRuleCatchesViolations(t *testing.T) {
	const predicate = "(err error) bool { return errors.Is(err, catalog.ErrConflict) }"
	other := parseSource(t, "internal/kafka/stored/txn/update.go", "package txn\nfunc Outdated"+predicate)
	sibling := parseSource(t, "sample/store.go", "package sample\nfunc try() { state.UpdateState(ctx) }\nfunc raced"+predicate)
	for code, want := range map[string]int{
		`for { if err := try(); !errors.Is(err, catalog.ErrConflict) { return } }`:            1,
		`for errors.Is(err, catalog.ErrConflict) { err = try() }`:                             1,
		`for range 3 { if !chainread.IsAny(try(), errOther, catalog.ErrConflict) { break } }`: 1,
		`for n := range limit { if !txn.Outdated(try(n)) { break } }`:                         1,
		`for _, page := range pages { for raced(try(page)) {} }`:                              1,
		`for catalog.KindOf(try()) == catalog.ErrConflict {}`:                                 1,
		`for _, key := range keys { if errors.Is(try(key), catalog.ErrConflict) { n++ } }`:    0,
		`for i := range keys { if raced(try(keys[i])) { continue } }`:                         0,
		`for { if stale() { return fmt.Errorf("%w: it is stale", catalog.ErrConflict) } }`:    0,
		`statetable.Retry(ctx, try)`:                                                          0,
	} {
		file := parseSource(t, "sample/update.go", "package sample\nfunc update() {"+code+"}")
		if found := handWrittenConflictLoops([]sourceFile{file, sibling, other}); len(found) != want {
			t.Errorf("found %d conflict loops, want %d, in %s", len(found), want, code)
		}
	}
}
