package httpapi

import (
	"errors"
	"strings"
	"testing"

	sdk "github.com/strandline/strandline/client"
)

func TestTrimAcrossReshard(t *testing.T) {
	s := newSite(t, 1)
	c := clientOf(t, sdk.Config{}, s.serveWriter)
	for _, stream := range []string{"early", "a", "late", "a"} { // a has 1.2 and 1.4
		s.append(stream, "x")
		s.flush()
	}
	s.reshard(1)
	s.reshard(1)
	for _, stream := range []string{"a", "early", "late", "new"} {
		s.append(stream, "x", "y")
	}
	for _, step := range []struct{ stream, below, suggests string }{
		{"a", "2", "1.2"},
		{"a", "3", "1.3"},
		{"a", "4", "1.4"},
		{"new", "2", ""},
		{"early", "2", "3.2"},
		{"early", "3.2", ""},
		{"early", "4", ""},
		{"late", "2", "1.2"},
		{"a", "1.4", ""},
		{"a", "4", "1.4"},
		{"a", "2", "1.2"}, // 1.2 is deleted, but 3.2 would delete 1.4
		{"a", "1.5", ""},
		{"a", "2", ""},
	} {
		_, err := c.Trim(t.Context(), step.stream, step.below)
		if step.suggests == "" {
			s.must(err)
		} else if !errors.Is(err, sdk.ErrInvalid) || !strings.Contains(err.Error(), step.suggests) {
			t.Fatalf("%+v: %v", step, err)
		}
	}
}
