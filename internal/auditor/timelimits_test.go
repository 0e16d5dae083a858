package auditor_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestTimeLimitOfAnAuditorsLease(t *testing.T) {
	limittest.Limit{Usual: 30 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		x := audittest.New(t, memstore.Options{})
		store := x.Open(x.Mem)
		a, err := auditor.New(auditor.Deps{
			ID: "a", Catalog: x.DB, Classes: objstore.Classes{string(segment.ClassStandard): {store}}, Settler: x.Settler(store, x.DB),
			Logger: slog.New(slog.DiscardHandler), Clock: x.Clock.Now,
		}, auditor.Config{})
		x.Must(err)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { x.Must(a.Run(ctx)) })
		synctest.Wait()
		x.Clock.Advance(c.Takes) // the auditor's timers do not fire, as in a frozen process
		live, err := x.DB.RegisterAuditor(ctx, "b", time.Minute)
		x.Must(err)
		return live == 2
	})
}
