package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/objstore"
)

const (
	// statusTime is when status gives up on a server or a file system that ignores deadlines.
	statusTime = health.ReadTime + health.QueryTime + time.Second/2
	// bucketOpenTime is when status stops waiting for the bucket's checks, and reads only the catalog.
	bucketOpenTime = health.ReadTime - 2*time.Second
	// catalogOpenTime outlasts the catalog's own retries, whose last error says why it is unreachable.
	catalogOpenTime = 11 * time.Second
	// statusCloseTime is how long a late status waits for its connections to close. Nothing was written on them.
	statusCloseTime = 500 * time.Millisecond
)

// pendingResult is the outcome of a call that a command may abandon before it exits.
type pendingResult[T any] struct {
	done  chan struct{}
	value T
	err   error
}

func inBackground[T any](call func() (T, error)) *pendingResult[T] {
	p := &pendingResult[T]{done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.value, p.err = call()
	}()
	return p
}

// doneBy reports whether the call has returned by then. Only then may its results be read.
func (p *pendingResult[T]) doneBy(deadline time.Time) bool {
	select {
	case <-p.done:
		return true
	case <-time.After(time.Until(deadline)):
		return false
	}
}

// catalogStatus reads the status without a server, and queries the writers itself.
func (a *diagnoseCommands) catalogStatus(ctx context.Context, tg target, objects bool) (*health.Report, error) {
	if _, err := tg.at.caller.open(); err != nil { // a usage error comes first
		return nil, err
	}
	began := time.Now()
	n, release, err := a.openForStatus(ctx, tg.backend, began)
	defer release()
	if err != nil {
		return nil, explainUnreachable(err)
	}
	if n.Catalog == nil {
		return unopenedStatus(ctx, n)
	}
	reading := inBackground(func() (*health.Report, error) {
		ctx, cancel := context.WithDeadline(ctx, began.Add(health.ReadTime+health.QueryTime))
		defer cancel()
		return (&tier{Node: n}).statusAs(ctx, &tg.at.caller, broker.StatusQuery{Writers: true, Partial: true})
	})
	if !reading.doneBy(began.Add(statusTime)) {
		return nil, fmt.Errorf("%w: no status after %v; check the disks of the catalog, the bucket and --dir", catalog.ErrUnavailable, statusTime)
	}
	if reading.err != nil || !objects {
		return reading.value, reading.err
	}
	return reading.value, reading.value.AddObjects(ctx, n)
}

// explainUnreachable replaces the errors of all connection attempts with the first one's cause.
func explainUnreachable(err error) error {
	_, bucketFailed := errors.AsType[*objstore.Error](err)
	cause, isNetwork := errors.AsType[*net.OpError](err)
	if !errors.Is(err, catalog.ErrUnavailable) || bucketFailed || !isNetwork {
		return err
	}
	return &exitError{exitUnavailable, fmt.Errorf("the database is unreachable (%w). %s", cause, health.WritersInOutage)}
}

// openForStatus returns a partial node if a slow dependency holds up the opening. Always call release.
func (a *diagnoseCommands) openForStatus(ctx context.Context, b *backendFlags, began time.Time) (_ *node.Node, release func(), _ error) {
	ctx, cancel := context.WithCancel(ctx)
	var progress node.Opening
	opening := inBackground(func() (*tier, error) {
		return b.openWith(ctx, a.app, node.ModeRead, func(ctx context.Context, c node.Config, m node.Mode) (*node.Node, error) {
			c.Opening = &progress
			a.opening.Store(&progress)
			return node.Open(ctx, c, m)
		})
	})
	release = func() {
		cancel()
		inBackground(func() (*tier, error) {
			<-opening.done
			if opening.err != nil {
				return nil, opening.err
			}
			return nil, opening.value.Close()
		}).doneBy(time.Now().Add(max(statusCloseTime, health.ReadTime-time.Since(began))))
	}
	onlySlow := func() bool { return progress.Node().Latency().CatalogSlow() && progress.Node().Database().Responds() }
	opened := opening.doneBy(began.Add(bucketOpenTime))
	if !opened && progress.Node().Catalog == nil && !onlySlow() {
		opened = opening.doneBy(began.Add(catalogOpenTime))
	}
	timedOut := opened && onlySlow() && errors.Is(opening.err, catalog.ErrUnavailable)
	if !opened || timedOut {
		return progress.Node(), release, nil
	}
	if opening.err != nil {
		return nil, release, opening.err
	}
	return opening.value.Node, release, nil
}

// unopenedStatus reports what the attempts to open the catalog have shown.
func unopenedStatus(ctx context.Context, n *node.Node) (*health.Report, error) {
	st, err := health.Read(ctx, n, nil)
	if err != nil {
		return nil, err
	}
	st.AddLiveness(health.DependenciesOf(n), nil)
	return health.Process{}.Report(ctx, st, nil)
}

// serverStatus asks a server, which queries the writers. Counting objects takes a second request,
// because a large bucket needs longer than statusTime.
func (a *diagnoseCommands) serverStatus(ctx context.Context, tg target, objects bool) (report *health.Report, err error) {
	err = a.withTarget(ctx, tg, node.ModeRead, func(c *client.Client) error {
		o := client.StatusOptions{Writers: true, Probe: true, Partial: true}
		request := func(ctx context.Context) error {
			report = &health.Report{Status: &health.Status{}}
			return c.StatusWith(ctx, o, report)
		}
		bounded, cancel := context.WithTimeout(ctx, statusTime)
		defer cancel()
		err := request(bounded)
		o.Probe = false
		if err != nil && errors.Is(bounded.Err(), context.DeadlineExceeded) {
			return &exitError{exitUnavailable, fmt.Errorf("the server sent no status within %v; try another --server, or --catalog and --store: %w", statusTime, err)}
		}
		if err != nil || !objects || !report.CanCountObjects() {
			return err
		}
		o.Objects = true
		return request(ctx)
	})
	return report, err
}
