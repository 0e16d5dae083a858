package node

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/strandline/strandline/objstore"
)

func TestStartsAreFirstUntilTheDeploymentExists(t *testing.T) {
	for _, onlyFirst := range []bool{false, true} {
		var first []bool
		var verdict error
		c := Config{Dir: t.TempDir(), Check: func(_ context.Context, _ objstore.Classes, use BucketUse) error {
			first = append(first, use.First)
			return verdict
		}}
		want := []bool{true, true, false}
		if onlyFirst {
			c.Check, c.FirstCheck, want = nil, c.Check, want[:2]
		}
		for _, verdict = range []error{ErrUnfit, nil, nil} {
			n, err := Open(t.Context(), c, ModeCreate)
			if err == nil {
				_, err = n.Bootstrap(t.Context(), 1)
				err = errors.Join(err, n.Close())
			}
			if !errors.Is(err, verdict) {
				t.Fatalf("%v, want %v", err, verdict)
			}
		}
		if !slices.Equal(first, want) {
			t.Errorf("first starts: %v, want %v", first, want)
		}
	}
}
