package rules

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

var (
	sleepCall    = regexp.MustCompile(`^(wakeup\.Sleep|wakeup\.Wait|time\.Sleep|pause|sleep)\(`)
	timerChannel = regexp.MustCompile(`^(time\.(After|Tick)\(.*|.*\.C)$`)
	// whileRunning and onceCancelled match conditions that depend on nothing but a context.
	whileRunning  = regexp.MustCompile(`^([\w.]+\.Err\(\) == nil|wakeup\.(Sleep|Wait)\([^&|]*\) == nil|(pause|sleep)\([^&|]*\)| && )+$`)
	onceCancelled = regexp.MustCompile(`^([\w.]+\.Err\(\) != nil|wakeup\.(Sleep|Wait)\([^&|]*\) != nil|!(pause|sleep)\([^&|]*\)| \|\| )+$`)
	doneChannel   = regexp.MustCompile(`\.Done\(\)$`)
)

// handWrittenPolls returns the loops that wait only for time, and either have that wait as their
// condition or end only with their context. A loop that awaits a result or serves a channel is no poll.
func handWrittenPolls(file sourceFile) (found []string) {
	for _, loop := range findNodes[*ast.RangeStmt](file.syntax) {
		if timerChannel.MatchString(types.ExprString(loop.X)) {
			found = append(found, file.at(loop))
		}
	}
	for _, loop := range findNodes[*ast.ForStmt](file.syntax) {
		if isPollLoop(loop) {
			found = append(found, file.at(loop))
		}
	}
	return found
}

func isPollLoop(loop *ast.ForStmt) bool {
	if hasOwnExpr(loop.Post, sleepCall) {
		return true
	}
	if loop.Cond != nil && !whileRunning.MatchString(types.ExprString(loop.Cond)) {
		return false
	}
	return hasOwnExpr(loop.Cond, sleepCall) || waitsOnlyForTime(loop) && endsOnlyWithContext(loop)
}

func waitsOnlyForTime(loop *ast.ForStmt) bool {
	timed := hasOwnExpr(loop, sleepCall)
	for _, e := range ownNodes[*ast.UnaryExpr](loop) {
		switch channel := types.ExprString(e.X); {
		case e.Op != token.ARROW, doneChannel.MatchString(channel):
		case timerChannel.MatchString(channel):
			timed = true
		default:
			return false
		}
	}
	return timed
}

func endsOnlyWithContext(loop *ast.ForStmt) bool {
	var cancelled []ast.Stmt
	for _, s := range ownNodes[*ast.IfStmt](loop) {
		if hasOwnExpr(s.Init, sleepCall) || onceCancelled.MatchString(types.ExprString(s.Cond)) {
			cancelled = append(cancelled, s.Body.List...)
		}
	}
	for _, c := range ownNodes[*ast.CommClause](loop) {
		if hasOwnExpr(c.Comm, doneChannel) {
			cancelled = append(cancelled, c.Body...)
		}
	}
	return !slices.ContainsFunc(ownNodes[ast.Stmt](loop), func(s ast.Stmt) bool { return leavesLoop(s) && !slices.Contains(cancelled, s) })
}

func leavesLoop(s ast.Stmt) bool {
	if branch, ok := s.(*ast.BranchStmt); ok {
		return branch.Tok == token.BREAK
	}
	_, returns := s.(*ast.ReturnStmt)
	return returns
}

func TestBackgroundPollsShareOneLoop(t *testing.T) {
	for _, file := range productSource(t) {
		for _, place := range handWrittenPolls(file) {
			t.Errorf("%s: this loop is a background poll; use wakeup.Poll", place)
		}
	}
}

func TestPollRuleCatchesViolations(t *testing.T) {
	for code, want := range map[string]int{
		`for wakeup.Sleep(ctx, max(a, b)) == nil { step() }`:                          1,
		`for ctx.Err() == nil && pause(ctx, d) { if step() { return } }`:              1,
		`for ok := true; ok; ok = wakeup.Sleep(ctx, d) == nil { step() }`:             1,
		`for ctx.Err() == nil { step(); _ = wakeup.Sleep(ctx, d) }`:                   1,
		`for { step(); if err := wakeup.Wait(ctx, d); err != nil { return } }`:        1,
		`for { step(); if !pause(ctx, d) { break } }`:                                 1,
		`for { select { case <-tick.C: step(); case <-ctx.Done(): return } }`:         1,
		`go func() { for { step(); <-time.After(d) } }()`:                             1,
		`for range time.Tick(d) { step() }`:                                           1,
		`for !ready() { _ = wakeup.Sleep(ctx, d) }`:                                   0,
		`for { if ready() || wakeup.Sleep(ctx, d) != nil { return } }`:                0,
		`for { select { case <-tick.C: case <-requests: case <-ctx.Done(): return }}`: 0,
		`wakeup.Poll{Every: d}.Run(ctx, step)`:                                        0,
	} {
		file := parseSource(t, "internal/broker/sample/run.go", "package sample\nfunc run() {"+code+"}")
		if found := handWrittenPolls(file); len(found) != want {
			t.Errorf("found %d polls, want %d, in %s", len(found), want, code)
		}
	}
}
