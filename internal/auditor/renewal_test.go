package auditor_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestLeaseIsRenewedSoonAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := audittest.New(t, memstore.Options{})
		var down atomic.Bool
		var renewals atomic.Int64
		cat := verbs.Around(x.DB, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if down.Load() {
				return catalog.ErrUnavailable
			}
			if v.Name == "RegisterAuditor" {
				renewals.Add(1)
			}
			return do(ctx)
		})
		store := x.Open(x.Mem)
		a, err := auditor.New(auditor.Deps{
			ID: "a", Catalog: cat, Classes: objstore.Classes{string(segment.ClassStandard): {store}}, Settler: x.Settler(store, x.DB),
			Logger: slog.New(slog.DiscardHandler), Clock: x.Clock.Now,
		}, auditor.Config{})
		x.Must(err)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { x.Must(a.Run(ctx)) })

		time.Sleep(time.Second / 2)
		down.Store(true)
		time.Sleep(2 * auditor.DefaultLease) // it ends just after a regular renewal has failed
		renewals.Store(0)
		down.Store(false)
		time.Sleep(time.Second)
		if renewals.Load() == 0 {
			t.Error("the auditor waits for its next regular renewal")
		}
	})
}
