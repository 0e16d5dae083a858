package client

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/segment"
)

func TestSinceWithAnOlderServer(t *testing.T) {
	n := &hosts{}
	n.set("a", steps(t,
		answering(http.StatusBadRequest, map[string]string{"Content-Type": "application/problem+json"}, `{"status":400,"code":"bad-request","title":"t"}`),
		answerWith{lines: []string{strings.Replace(lineOf(1, 1), "2026", "2020", 1), lineOf(1, 2), lineOf(1, 3)}},
	))
	got, err := collect(t.Context(), n.client(t, Config{}), ReadOptions{Since: time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC), Limit: 1}, 0)
	if err != nil || !slices.Equal(got, []segment.Seq{2}) {
		t.Fatalf("rows %v, %v", got, err)
	}
	first, second := n.requests()[0].URL.Query(), n.requests()[1].URL.Query()
	if first.Get("since") != "2025-01-01T00:00:00Z" || second.Has("since") || second.Has("limit") {
		t.Errorf("queries %v and %v", first, second)
	}
}
