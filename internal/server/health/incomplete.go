package health

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/stall"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
)

const (
	// ReadTime bounds the reads of the catalog and the bucket, and QueryTime the queries of the writers
	// that follow. Together they leave a client time to print a status within 15 s.
	ReadTime  = 9 * time.Second
	QueryTime = 4 * time.Second
)

// Incomplete marks a status of which some parts could not be read. Their fields are empty or zero.
type Incomplete struct {
	Reason string `json:"reason"`
	// CatalogResponds is false if the catalog is unreachable rather than slow.
	CatalogResponds bool `json:"catalog_responds"`
}

var (
	errOutOfTime  = errors.New("the catalog and the bucket could not be read in time")
	errNoResponse = errors.New("the database did not respond")
)

// Interrupt marks the status as incomplete if an unavailable dependency or the deadline of ctx caused err.
// It returns the error instead if that says more than the status would.
func (st *Status) Interrupt(ctx context.Context, n *node.Node, err error) error {
	late := errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(context.Cause(ctx), context.DeadlineExceeded)
	unavailable := ctx.Err() == nil && errors.Is(err, catalog.ErrUnavailable)
	own := DependenciesOf(n)
	st.separate = own.CatalogSeconds > 0 || n.Catalog != nil && n.Catalog.Server().Separate()
	hasFindings := st.separate || st.reached || st.CommitsStalled() || theDatabase.slowFor(own) || own.CatalogLacks != ""
	interrupted := late || unavailable && hasFindings
	if !interrupted || errors.Is(err, catalog.ErrRolledBack) {
		return st.Standby.explain(err)
	}
	responds := st.reached || n.Database().Responds() && theDatabase.slowFor(own)
	if !responds && st.separate {
		err = errNoResponse
	} else if !responds {
		err = fmt.Errorf("the database did not respond: %w", err)
	} else if late {
		err = errOutOfTime
	}
	st.Incomplete = &Incomplete{Reason: err.Error(), CatalogResponds: responds}
	return nil
}

func (st *Status) incompleteProblems() []Problem {
	if st.Incomplete == nil || st.inOutage() {
		return nil
	}
	next := "Check again once the database and the bucket respond promptly."
	if !st.fromServer {
		next += " For one writer's own view, run: strandline status --server URL"
	}
	return []Problem{{"This status is incomplete, so there may be other problems: " + st.Incomplete.Reason, next}}
}

// CanCountObjects reports whether a listing of the buckets can be expected to finish.
func (st *Status) CanCountObjects() bool {
	return st.Incomplete == nil && len(st.slownessOf(theBucket).processes) == 0
}

// CountObjects lists every bucket, for as long as the listing makes progress.
func (st *Status) CountObjects(ctx context.Context, n *node.Node) error {
	if !st.CanCountObjects() || n.Latency().BucketSlow() {
		return nil
	}
	var progress stall.Watch
	listing, cancel := context.WithCancelCause(progress.Begin(ctx))
	hung := errors.New("the bucket is too slow to list its objects")
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		wakeup.Poll{Every: time.Second}.Repeat(listing, func() {
			if progress.Quiet() >= ReadTime {
				cancel(hung)
			}
		})
	}()
	objects, err := check.Census(listing, n.Classes)
	cancel(nil)
	<-watched
	if err != nil && errors.Is(context.Cause(listing), hung) {
		st.Incomplete = &Incomplete{Reason: hung.Error(), CatalogResponds: true}
		return nil
	}
	st.Objects = objects
	return err
}
