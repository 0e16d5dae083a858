package strandline

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
)

func TestCloseInterruptsAChangeWithAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	type key struct{}
	for name, ctx := range map[string]context.Context{
		"background": context.Background(), "cancellable": t.Context(), "detached": context.WithoutCancel(t.Context()),
	} {
		db, err := Open(ctx, Options{Dir: t.TempDir(), Shards: 1})
		if err != nil {
			t.Fatal(err)
		}
		closed := make(chan error)
		err = db.call(context.WithValue(ctx, key{}, name), operation{changes: true}, func(ctx context.Context, _ *broker.Session) error {
			go func() { closed <- db.Close() }()
			if <-ctx.Done(); ctx.Value(key{}) != name {
				t.Errorf("%s: the caller's values are missing", name)
			}
			return context.Cause(ctx)
		})
		if !errors.Is(err, ErrClosed) || !errors.Is(err, client.ErrUnknown) {
			t.Errorf("%s: got %v, want ErrClosed and ErrUnknown", name, err)
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	}
}
