package httpapi

import (
	"context"
	"strings"
	"testing"
)

func TestStatusObjectsParameter(t *testing.T) {
	h := handlerOf(setup{Status: func(_ context.Context, objects bool) (any, error) { return map[string]bool{"listed": objects}, nil }})
	for query, want := range map[string]string{"": `"listed":true`, "?objects=false": `"listed":false`, "?objects=maybe": `"status":400`} {
		if rec, _ := do(t, h, "GET", "/v1/status"+query, "", nil); !strings.Contains(rec.Body.String(), want) {
			t.Errorf("%q: got %s, want %s", query, rec.Body, want)
		}
	}
}
