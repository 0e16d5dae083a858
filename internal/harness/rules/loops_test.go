package rules

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
)

// loopBody returns the body of a for statement of either form, or nil.
func loopBody(n ast.Node) *ast.BlockStmt {
	switch loop := n.(type) {
	case *ast.ForStmt:
		return loop.Body
	case *ast.RangeStmt:
		return loop.Body
	}
	return nil
}

// ownNodes is findNodes without the function literals and loops that are nested in top.
func ownNodes[N ast.Node](top ast.Node) (found []N) {
	if top == nil {
		return nil
	}
	ast.Inspect(top, func(node ast.Node) bool {
		_, isFunction := node.(*ast.FuncLit)
		if nested := isFunction || loopBody(node) != nil; nested && node != top {
			return false
		}
		if n, ok := node.(N); ok {
			found = append(found, n)
		}
		return true
	})
	return found
}

// hasOwnExpr reports whether the text of one of a node's own expressions matches.
func hasOwnExpr(top ast.Node, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(ownNodes[ast.Expr](top), func(e ast.Expr) bool { return pattern.MatchString(types.ExprString(e)) })
}
