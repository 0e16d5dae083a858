package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/internal/service/settings"
)

// target is the deployment that a command works on: a server, or the catalog and bucket directly.
type target struct {
	backend *backendFlags
	at      *clientFlags

	patience time.Duration // with an unreachable server; 0 is commandPatience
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
	c, err := newestCatalogClient(ctx, t)
	if err != nil {
		return err
	}
	return f(c)
}

// newestCatalogClient is catalogClient in the newest epoch.
func newestCatalogClient(ctx context.Context, t *tier) (*client.Client, error) {
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	top, err := epochOf(tops, 0)
	if err != nil {
		return nil, err
	}
	return catalogClient(t, top)
}

// withStreamOwner is withTarget for an admin request that the running owner of a stream should serve,
// because it has the unpublished rows. If it cannot be asked, f runs on the catalog.
func (a *app) withStreamOwner(ctx context.Context, tg target, stream string, f func(*client.Client) error) (err error) {
	if tg.at.server != "" {
		return a.withTarget(ctx, tg, node.ModeWrite, f)
	}
	t, err := tg.backend.open(ctx, node.ModeWrite)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	session, tops, err := commandSession(ctx, t, 0)
	if err != nil {
		return err
	}
	if o := session.Origin(ctx, stream); o.Leased && o.Owner != "" {
		owner, cause := a.reachWriter(ctx, session, strings.TrimSuffix(o.Owner, "/"), &tg.at.caller)
		if cause == nil {
			if cause = asked(f(owner)); !errors.Is(cause, client.ErrForbidden) && !errors.Is(cause, client.ErrUnreachable) {
				return cause
			}
		}
		a.warnIncomplete(fmt.Errorf("cannot query the writer at %s: %w", o.Owner, cause))
	}
	c, err := catalogClient(t, node.Newest(tops))
	if err != nil {
		return err
	}
	return f(c)
}

// typed reports whether a flag is on the command line. A setting that is shared with other
// commands, such as STRANDLINE_PREFIX, must not select rows to delete.
func (a *app) typed(cmd *cobra.Command, flag string) bool {
	return a.set.Source(pathOf(cmd), flag).Kind == settings.FromFlag
}
