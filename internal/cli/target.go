package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/cli/direct"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/settings"
	"github.com/strandline/strandline/segment"
)

// target is the deployment that a command works on: a server, or the catalog and bucket directly.
type target struct {
	backend *backendFlags
	at      *clientFlags

	patience time.Duration // with an unreachable server; 0 is commandPatience
	owners   ownerUse
}

// ownerUse is when a command's broker asks a shard's running owner.
type ownerUse int

const (
	neverAsk    ownerUse = iota
	askIfNeeded          // while it may have local rows
	askAlways            // because it has new rows first
)

// ownerUse is that of a read. With a data directory it prefers the owner, which is on this machine.
func (b *backendFlags) ownerUse(preferOwner bool) ownerUse {
	switch {
	case b.source.indexed():
		return neverAsk
	case preferOwner || !b.cold():
		return askAlways
	}
	return askIfNeeded
}

// commandHold is how long a command's read waits for a shard that is moving. It is short, because a person may be waiting.
const commandHold = 3 * time.Second

func newTarget(f *pflag.FlagSet) target {
	t := target{backend: &backendFlags{}, at: &clientFlags{}}
	t.backend.register(f)
	t.at.register(f, "", askServer)
	return t
}

// route is an opened deployment with the router to its owners.
type route struct {
	*direct.Router
	tier *tier
	tops []catalog.Topology
}

// routeIn returns the route for an epoch; 0 is the newest.
func (a *app) routeIn(ctx context.Context, t *tier, caller *callerFlags, epoch segment.Epoch) (*route, error) {
	return a.routeAsking(ctx, t, caller, epoch, neverAsk)
}

// routeAsking is routeIn for a command that reads.
func (a *app) routeAsking(ctx context.Context, t *tier, caller *callerFlags, epoch segment.Epoch, owners ownerUse) (*route, error) {
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	top, err := epochOf(tops, epoch)
	if err != nil {
		return nil, err
	}
	router := a.newRouter(t, caller)
	router.PreferOwner = owners == askAlways
	o := broker.Options{LocalUser: journal.LocalUser()}
	if owners != neverAsk {
		o.Remote, o.SpareOwners, o.Hold = router.Remote(t.Deployment), owners == askIfNeeded, commandHold
	}
	b, err := broker.New(t.Node, broker.RoleCommand, o)
	if err != nil {
		return nil, err
	}
	b.Serve(nil, top)
	router.Session = b.As(broker.Caller{})
	return &route{tier: t, tops: tops, Router: router}, nil
}

func (a *app) newRouter(t *tier, caller *callerFlags) *direct.Router {
	patience := followPatience
	if t.index != nil {
		patience = bucketindex.ClientPatience
	}
	return &direct.Router{
		Caller:   sync.OnceValues(func() (client.Config, error) { return a.clientConfig(caller) }),
		Warnings: a.clientWarnings(), Explain: asked, TokenHint: "set --token-from or " + tokenVariable, Patience: patience, FixedSnapshot: t.index != nil,
		WarnLimited: sync.OnceFunc(func() {
			fmt.Fprintln(a.err, "strandline: warning: the token is limited, so the running writer omits other streams and cursors; to see all, use a token without limits")
		}),
	}
}

// request is a command's use of a client.
type request func(*client.Client) error

func (f request) on(c *client.Client, err error) error {
	if err != nil {
		return err
	}
	return f(c)
}

// withRoute runs atServer if --server is set. Otherwise it opens the deployment and runs here.
func (a *app) withRoute(ctx context.Context, tg target, mode node.Mode, atServer request, here func(*route) error) (err error) {
	if tg.at.server != "" {
		return asked(atServer.on(a.newClientWith(tg.at.server, &tg.at.caller, cmp.Or(tg.patience, commandPatience))))
	}
	t, err := tg.backend.open(ctx, a, mode)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	via, err := a.routeAsking(ctx, t, &tg.at.caller, 0, tg.owners)
	if err != nil {
		return err
	}
	return here(via)
}

// withTarget calls f with a client. Without --server, this process serves its requests.
func (a *app) withTarget(ctx context.Context, tg target, mode node.Mode, f request) error {
	return a.withRoute(ctx, tg, mode, f, func(via *route) error { return f.on(via.Local()) })
}

// withReader is withTarget for a command that should see unpublished rows.
func (a *app) withReader(ctx context.Context, tg target, mode node.Mode, f request) error {
	tg.owners = tg.backend.ownerUse(false)
	return a.withRoute(ctx, tg, mode, f, func(via *route) error { return via.Read(ctx, f) })
}

// withWriter is withTarget for a request that a running writer must complete or authorise. That is the owner
// of the stream, or of any shard if it is empty. f may run twice, so it must print nothing before its last request.
func (a *app) withWriter(ctx context.Context, tg target, mode node.Mode, stream string, f request) error {
	return a.withRoute(ctx, tg, mode, f, func(via *route) error {
		via.PreferOwner = tg.backend.ownerUse(false) == askAlways
		return via.AtWriter(ctx, stream, f)
	})
}

// withStreamOwner is withTarget for an admin request that the running owner of a stream should serve,
// because it has the unpublished rows. If it cannot be asked, f runs on the catalog.
func (a *rowCommands) withStreamOwner(ctx context.Context, tg target, stream string, f request) error {
	return a.withRoute(ctx, tg, node.ModeWrite, f, func(via *route) error {
		o := via.Session.RecordedOrigin(ctx, stream)
		if !o.Leased || o.Owner == "" {
			return f.on(via.Local())
		}
		served, cause := via.Admin(ctx, o.Owner, f)
		if served {
			return cause
		}
		err := f.on(via.Local())
		if !errors.Is(err, client.ErrUnpublished) {
			return err
		}
		if direct.NeedsCredentials(cause) {
			return refusedBy(o.Owner, cause)
		}
		return fmt.Errorf("%w; cannot query the writer at %s: %s", err, o.Owner, cause.Error())
	})
}

// refusedBy replaces an error about unpublished rows, if only its credentials keep a command from their writer.
func refusedBy(writer string, cause error) error {
	if _, unsent := errors.AsType[direct.CredentialsError](cause); unsent {
		return fmt.Errorf("cannot call the writer at %s: %w", writer, cause)
	}
	return fmt.Errorf("the writer at %s refused the request: %w", writer, cause)
}

// typed reports whether a flag is on the command line. A setting that is shared with other
// commands, such as STRANDLINE_PREFIX, must not select rows to delete.
func (a *app) typed(cmd *cobra.Command, flag string) bool {
	return a.set.Source(pathOf(cmd), flag).Kind == settings.FromFlag
}
