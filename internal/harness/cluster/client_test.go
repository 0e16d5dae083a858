//go:build unix

package cluster

import (
	"testing"

	"github.com/strandline/strandline/client"
)

// TestFullDiskPasses: a writer without room wrote nothing, and takes rows again later; what is
// damage is none of that.
func TestFullDiskPasses(t *testing.T) {
	for _, c := range []struct {
		p                client.Problem
		passing, nothing bool
	}{
		{client.Problem{Status: 507, Code: "disk-full"}, true, true},
		{client.Problem{Status: 503, Code: "backpressure"}, true, true},
		{client.Problem{Status: 503, Code: "timeout"}, true, false},
		{client.Problem{Status: 500, Code: "lost"}, false, false},
	} {
		if transient(&c.p) != c.passing || wroteNothing(&c.p) != c.nothing {
			t.Errorf("%v: passing %t, wrote nothing %t", &c.p, transient(&c.p), wroteNothing(&c.p))
		}
	}
}
