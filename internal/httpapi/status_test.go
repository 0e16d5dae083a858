package httpapi

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/server/health"
)

func TestStatusObjectsParameter(t *testing.T) {
	h := handlerOf(setup{Status: func(_ context.Context, objects bool) (*health.Status, error) {
		return &health.Status{Refs: map[string]int64{fmt.Sprint("listed ", objects): 1}}, nil
	}})
	for query, want := range map[string]string{"": `"listed true"`, "?objects=false": `"listed false"`, "?objects=maybe": `"status":400`, "?writers=maybe": `"status":400`} {
		if rec, _ := do(t, h, "GET", "/v1/status"+query, "", nil); !strings.Contains(rec.Body.String(), want) {
			t.Errorf("%q: got %s, want %s", query, rec.Body, want)
		}
	}
}
