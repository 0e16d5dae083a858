package rules

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// TestFilesAreCreatedPrivate allows only the shared modes, and those for the owner alone.
func TestFilesAreCreatedPrivate(t *testing.T) {
	creators := []string{"os.Create", "os.OpenFile", "os.WriteFile", "os.Mkdir", "os.MkdirAll"}
	modes := []string{"private.FileMode", "private.DirMode", "0o600", "0o700", "0"}
	calls := 0
	for _, file := range productSource(t) {
		for node := range ast.Preorder(file.syntax) {
			call, ok := node.(*ast.CallExpr)
			if !ok || !slices.Contains(creators, types.ExprString(call.Fun)) {
				continue
			}
			calls++
			if !slices.Contains(modes, types.ExprString(call.Args[len(call.Args)-1])) {
				t.Errorf("%s: %s may be open to other users; pass private.FileMode or private.DirMode", file.path, types.ExprString(call))
			}
		}
	}
	if calls == 0 {
		t.Error("found no call that creates a file")
	}
}
