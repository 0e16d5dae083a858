package localtier

import (
	"context"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/internal/olddeletes"
)

// oldDeletesLoop finds the forced deletes that a process of release 0.6.0 stores during a rolling upgrade.
func (w *Writer) oldDeletesLoop(ctx context.Context) {
	wakeup.Poll{Every: olddeletes.PollEvery}.Repeat(ctx, func() {
		var shards []*olddeletes.Deletes
		for _, s := range w.held() {
			shards = append(shards, s.deletes)
		}
		olddeletes.Poll(ctx, w.opts.Catalog, w.opts.latency.delays(), shards)
	})
}
