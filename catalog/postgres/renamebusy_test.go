package postgres

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestRenameWhileProcessesKeepQuerying(t *testing.T) {
	opt := Options{DSN: pgserver.NewDatabase(t)}
	openWith(t, opt)
	ctx, stop := context.WithCancel(t.Context())
	var started, running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, tables := range [][2]string{{"settings", "chain"}, {"chain", "settings"}, {"stream", "ref"}, {"state", "state"}, {"marker", "topology"}, {"settings", "settings"}} {
		c, err := pgx.Connect(ctx, opt.DSN)
		if err != nil {
			t.Fatal(err)
		}
		started.Add(1)
		running.Go(func() {
			for ran := sync.OnceFunc(started.Done); ctx.Err() == nil; ran() { // errors are expected: deadlocks, then missing tables
				_, _ = c.Exec(ctx, "SET LOCAL lock_timeout = 2000; SELECT FROM strandline."+tables[0]+
					"; SELECT pg_sleep(0.1); SELECT FROM strandline.goose_db_version; SELECT FROM strandline."+tables[1])
			}
			_ = c.Close(context.WithoutCancel(ctx)) // the cancellation may have closed it
		})
	}
	started.Wait()
	if found, err := Rename(t.Context(), opt, "old"); err != nil || !found {
		t.Fatalf("found %t: %v", found, err)
	}
}
