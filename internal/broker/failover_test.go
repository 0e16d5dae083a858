package broker

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
)

func TestFailedRestartKeepsTheEventOfADelete(t *testing.T) {
	for _, c := range []struct{ first, second, want error }{
		{catalog.ErrAmbiguous, catalog.ErrUnavailable, catalog.ErrAmbiguous},
		{catalog.ErrAmbiguous, nil, nil},
		{nil, catalog.ErrUnavailable, nil},
		{catalog.ErrBeyondTip, catalog.ErrAmbiguous, catalog.ErrAmbiguous},
	} {
		var change attemptedChange
		_ = change.note(c.first)
		_ = change.note(c.second)
		if !errors.Is(change.err, c.want) {
			t.Errorf("after %v and %v, the event has the error %v, want %v", c.first, c.second, change.err, c.want)
		}
	}
}
