package rules

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// contextValues lists the product's context values by package and key, each with its reason.
// A value may only observe a call, or cross a released or third-party interface that cannot take
// an argument. Anything else that changes what a call does is a parameter.
var contextValues = map[string]string{
	". a custom value": "adds none: untilClose passes on the values of the caller's context",

	"catalog sessionKey{}": "crosses the methods of catalog.Catalog, to bind its operations to a database session",
	"catalog ownersKey{}":  "crosses the methods of catalog.Catalog, to bind its trims and deletes to the terms of their shards",

	"internal/base/stall watchKey{}": "only observes: it records when work last made progress",
	"internal/base/wakeup taskKey{}": "crosses the catalog and store interfaces, to name a goroutine; only the simulator sets it",

	"internal/recovery/journal batchKey{}":      "crosses the methods of catalog.Catalog, to collect changes for one journal record",
	"internal/catalog/standby unconfirmedKey{}": "crosses the methods of catalog.Catalog, to read without the standby",
	"internal/recovery/witness readingKey{}":    "crosses the methods of catalog.Catalog, to name the chain that is read",
	"internal/recovery/witness registeredKey{}": "crosses the methods of catalog.Catalog, to read only registered slots",

	"internal/httpapi socketKey{}":                 "net/http passes only a context from a connection to its handlers",
	"internal/kafka/kafkaclient oauth2.HTTPClient": "package oauth2 takes its HTTP client in no other way",
	"internal/otlp cutKey{}":                       "gRPC passes only a context from its tap to a handler",

	"objstore/gcsstore oauth2.HTTPClient":    "package oauth2 takes its HTTP client in no other way",
	"objstore retryExpectedKey{}":            "crosses the released objstore.Driver and the S3 SDKs, to tell the transport that a retry follows",
	"objstore/internal/s3wire exchangeKey{}": "crosses the S3 SDKs, between a driver and its transport",
	"objstore/miniostore statusKey{}":        "only observes: it returns an HTTP status that minio-go drops",
	"objstore/s3store reasonKey{}":           "only observes: it returns an error that the AWS SDK drops",
}

func TestOnlyListedContextValues(t *testing.T) {
	used := map[string]bool{}
	for _, file := range productSource(t) {
		for _, key := range contextKeys(file) {
			name := file.dir() + " " + key
			used[name] = true
			if contextValues[name] == "" {
				t.Errorf("%s stores %s in a context; pass an argument instead", file.path, key)
			}
		}
	}
	for name := range contextValues {
		if !used[name] {
			t.Errorf("the context value %q no longer exists; remove it from contextValues", name)
		}
	}
}

// contextKeys returns the key of each WithValue call, under any import name. For code that adds
// values without such a call, it returns a description.
func contextKeys(file sourceFile) []string {
	var keys []string
	called := map[ast.Expr]bool{}
	for node := range ast.Preorder(file.syntax) {
		switch n := node.(type) {
		case *ast.CallExpr:
			if len(n.Args) == 3 && isWithValue(n.Fun) {
				called[n.Fun] = true
				keys = append(keys, types.ExprString(n.Args[1]))
			}
		case *ast.SelectorExpr:
			if isWithValue(n) && !called[n] {
				keys = append(keys, "an indirect value")
			}
		case *ast.FuncDecl:
			if isValueMethod(n) {
				keys = append(keys, "a custom value")
			}
		}
	}
	return keys
}

func isWithValue(function ast.Expr) bool {
	if selector, ok := function.(*ast.SelectorExpr); ok {
		function = selector.Sel
	}
	name, ok := function.(*ast.Ident)
	return ok && name.Name == "WithValue"
}

// isValueMethod recognises an implementation of context.Context.Value.
func isValueMethod(f *ast.FuncDecl) bool {
	if f.Recv == nil || f.Name.Name != "Value" || f.Type.Params.NumFields() != 1 {
		return false
	}
	keyType := types.ExprString(f.Type.Params.List[0].Type)
	return keyType == "any" || keyType == "interface{}"
}

func TestContextValuesAreFoundInEveryForm(t *testing.T) {
	for source, want := range map[string][]string{
		"var c = context.WithValue(ctx, key{}, 1)":        {"key{}"},
		"var c = renamed.WithValue(ctx, other.Key, 1)":    {"other.Key"},
		"var c = WithValue(ctx, key{}, 1)":                {"key{}"},
		"var with = context.WithValue":                    {"an indirect value"},
		"func (c custom) Value(key any) any { return 1 }": {"a custom value"},
		"var c = context.WithoutCancel(ctx)":              nil,
	} {
		got := contextKeys(parseSource(t, "a/a.go", "package a\n"+source))
		if !slices.Equal(got, want) {
			t.Errorf("%s: found %q, want %q", source, got, want)
		}
	}
}
