package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/cli/direct"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// deletion is a trim or a delete, in both forms that a command may need.
type deletion struct {
	// dryRun means that nothing is deleted, so a writer that refuses the token is only left out.
	dryRun bool
	// prefix is set for a delete of many streams, unless it selects allStreams.
	prefix     string
	allStreams bool
	// here runs on the catalog. It fails with the owner's address if the owner must run it.
	here func(s *broker.Session, tops []catalog.Topology) error
	// atServer runs at the server that --server names, or at that owner.
	atServer func(*client.Client) error
}

// runDeletion runs d at its target.
func (a *deleteCommands) runDeletion(ctx context.Context, tg target, mode node.Mode, d deletion) error {
	return a.withRoute(ctx, tg, mode, d.atServer, func(via *route) error { return d.run(ctx, via) })
}

// run runs d on an opened deployment, or at the first of its owners that can be reached.
func (d deletion) run(ctx context.Context, via *route) error {
	for {
		err := d.here(via.Session, via.tops)
		elsewhere, ok := errors.AsType[*localtier.NotOwnerError](err)
		if !ok || elsewhere.Owner == "" {
			return err
		}
		served, cause := via.Admin(ctx, elsewhere.Owner, func(owner *client.Client) error { return d.atOwner(ctx, owner) })
		if served {
			return cause
		}
		// Such a writer may well be healthy, so not even --force takes its shards.
		if direct.NeedsCredentials(cause) && !d.dryRun {
			return fmt.Errorf("nothing was deleted from shard %d: %w", elsewhere.Shard, refusedBy(elsewhere.Owner, cause))
		}
		via.Session.NoteUnreachable(elsewhere.Owner, cause)
	}
}

// atOwner runs a direct delete at a writer. A writer would narrow a prefix to the token's streams
// and report success, so the token must cover all of it. The preview of a retention rule needs
// exactly that right, and changes nothing.
func (d deletion) atOwner(ctx context.Context, owner *client.Client) error {
	if d.prefix != "" || d.allStreams {
		_, err := owner.PreviewRetention(ctx, client.RetentionRule{Prefix: d.prefix})
		if p, ok := errors.AsType[*client.Problem](err); ok && (p.Status == http.StatusNotFound || p.Status == http.StatusBadRequest) {
			err = nil // there is no such rule, or the writer is too old for limited tokens
		} else if ok {
			err = p // without the name of the preview
		}
		if err != nil {
			return fmt.Errorf("delete all streams with prefix %q: %w", d.prefix, err)
		}
	}
	return d.atServer(owner)
}

// deleteStreamDirectly is runDeletion for one stream without --server, and returns that stream afterwards.
func (a *deleteCommands) deleteStreamDirectly(ctx context.Context, tg target, stream string, d deletion) (s catalog.Stream, err error) {
	err = a.withRoute(ctx, tg, node.ModeWrite, d.atServer, func(via *route) (err error) {
		if err = d.run(ctx, via); err != nil {
			return explainMissing(stream, err)
		}
		if s, err = via.tier.Catalog.Stream(ctx, stream); errors.Is(err, catalog.ErrNotFound) { // all its rows were unpublished
			s, err = catalog.Stream{Name: stream, Deleted: true}, nil
		}
		return err
	})
	return s, err
}

// stillApplies reports whether a server's or a direct error says more than that the stream is unknown.
func stillApplies(err error) bool { return strings.Contains(err.Error(), broker.StillApplies) }

func explainMissing(stream string, err error) error {
	if (errors.Is(err, catalog.ErrNotFound) || errors.Is(err, client.ErrNoStream)) && !stillApplies(err) {
		return fmt.Errorf("%q: no such stream; see strandline streams", stream)
	}
	return err
}

// forceWarning precedes a forced delete, and its confirmation.
const forceWarning = "strandline: warning: if a shard's writer cannot be reached, --force takes the shard from it. " +
	"The rows that it acknowledged with ack=local and has not uploaded are then quarantined on its disk, including those of other streams."

// reportTaken reports the shards that a forced delete took over.
func (a *deleteCommands) reportTaken(shards []segment.Shard) {
	if len(shards) > 0 {
		fmt.Fprintf(a.err, "strandline: warning: shards %v were taken from their writers. Restart a static or embedded writer to serve them again. "+
			"strandline status reports any rows to salvage\n", shards)
	}
}
