package health

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/node"
)

// A server knows from its own calls when the database is unavailable, so its status need not wait for ReadTime.
const (
	// readInOutage leaves time to read a database that only holds back commits.
	readInOutage = 4 * time.Second
	// readWhileSilent applies once no read of the process has had a response for some seconds.
	readWhileSilent = 2 * time.Second
	outagePoll      = 250 * time.Millisecond
)

// UntilOutage returns a context for a server's Read, which times out early if the database is unavailable.
// inOutage reports whether the server's writer has an outage. The caller must call stop.
func UntilOutage(ctx context.Context, n *node.Node, inOutage func() bool) (_ context.Context, stop func()) {
	if n.Catalog == nil || !n.Catalog.Server().Separate() {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	began, watched := time.Now(), make(chan struct{})
	go func() {
		defer close(watched)
		wakeup.Poll{Every: outagePoll}.Repeat(ctx, func() {
			waited := time.Since(began)
			silent := n.Catalog.Server().Remote() && !n.Database().Responds()
			if silent && waited >= readWhileSilent || waited >= readInOutage && inOutage() {
				cancel(context.DeadlineExceeded)
			}
		})
	}()
	return ctx, func() {
		cancel(nil)
		<-watched
	}
}

// AwaitOutage waits for a writer to notice an outage that its status has just met, or for ctx to end.
func (st *Status) AwaitOutage(ctx context.Context, inOutage func() bool) {
	if !st.databaseSilent() {
		return
	}
	ctx, noticed := context.WithCancel(ctx)
	defer noticed()
	wakeup.Poll{Every: outagePoll, AtOnce: true}.Repeat(ctx, func() {
		if inOutage() {
			noticed()
		}
	})
}
