package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/settings"
)

// target is the deployment that a command works on: a server, or the catalog and bucket directly.
type target struct {
	backend *backendFlags
	at      *clientFlags

	patience time.Duration // with an unreachable server; 0 is commandPatience
	// flush asks owners to upload their pending rows, as a server would. It may be nil.
	flush func(context.Context, *tier) error
}

func newTarget(f *pflag.FlagSet) target {
	t := target{backend: &backendFlags{}, at: &clientFlags{}}
	t.backend.register(f)
	t.at.register(f, "", askServer)
	return t
}

// withTarget calls f with a client. Without --server, this process serves its requests.
func (a *app) withTarget(ctx context.Context, tg target, mode node.Mode, f func(*client.Client) error) (err error) {
	if tg.at.server != "" {
		c, err := a.newClientWith(tg.at.server, &tg.at.caller, cmp.Or(tg.patience, commandPatience))
		if err != nil {
			return err
		}
		return asked(f(c))
	}
	t, err := tg.backend.open(ctx, mode)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	if tg.flush != nil {
		if err := tg.flush(ctx, t); err != nil {
			fmt.Fprintf(a.err, "strandline: warning: rows that a writer has not uploaded yet are not included: %v\n", err)
		}
	}
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	top, err := epochOf(tops, 0)
	if err != nil {
		return err
	}
	c, err := catalogClient(t, top)
	if err != nil {
		return err
	}
	return f(c)
}

// flushingOwner returns tg with a flush of one stream's owner.
func (a *app) flushingOwner(tg target, stream string) target {
	tg.flush = func(ctx context.Context, t *tier) error { return a.flushOwner(ctx, t, &tg.at.caller, stream) }
	return tg
}

// typed reports whether a flag is on the command line. A setting that is shared with other
// commands, such as STRANDLINE_PREFIX, must not select rows to delete.
func (a *app) typed(cmd *cobra.Command, flag string) bool {
	return a.set.Source(pathOf(cmd), flag).Kind == settings.FromFlag
}
