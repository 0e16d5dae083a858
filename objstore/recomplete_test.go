package objstore_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

// falseCompleter reports that a completion succeeded, but stores nothing, or a rival's object.
type falseCompleter struct {
	objstore.Driver
	rival bool
}

func (d falseCompleter) Complete(ctx context.Context, key, _ string, _ []objstore.Part, _ objstore.PutOptions) (objstore.Info, error) {
	if !d.rival {
		return objstore.Info{}, nil
	}
	return d.Put(ctx, key, strings.NewReader("rival"), 5, objstore.PutOptions{})
}

func TestRetriedCompletionIsConfirmed(t *testing.T) {
	t.Parallel()
	for _, want := range []error{objstore.ErrAmbiguous, objstore.ErrExists} {
		d := falseCompleter{Driver: mem(t, memstore.Options{}), rival: errors.Is(want, objstore.ErrExists)}
		_, err := create(t, newStore(t, faultstore.Wrap(d, script(objstore.OpComplete, timedOut))), objstore.OpComplete)
		wantKind(t, err, want)
	}
}
