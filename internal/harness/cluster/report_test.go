//go:build unix

package cluster

import (
	"strings"
	"testing"
)

func TestFailureEndsWithTheFirstFinding(t *testing.T) {
	r := newReport()
	r.complain("unclean stop\n%sthe cause\n", strings.Repeat("a line of the log\n", 50))
	for range 100 {
		r.event("a fault")
		r.complain("a consequence")
	}
	text := r.failure().Error()
	if !strings.HasSuffix(text, "unclean stop ... the cause") {
		t.Errorf("the failure does not end with its cause:\n%s", text)
	}
}
