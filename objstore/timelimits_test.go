package objstore_test

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

type slowHeads struct {
	objstore.Driver
	takes time.Duration
}

func (d slowHeads) Head(ctx context.Context, _ string) (objstore.Info, error) {
	return objstore.Info{}, wakeup.Sleep(ctx, d.takes)
}

func TestTimeLimitOfACall(t *testing.T) {
	limittest.Limit{Usual: 60 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		s, err := objstore.New(slowHeads{memstore.New(memstore.Options{}), c.Takes}, objstore.Config{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err = s.Head(t.Context(), "k"); err != nil {
			wantKind(t, err, objstore.ErrUnavailable)
		}
		return err == nil
	})
}
