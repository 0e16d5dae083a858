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
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// deletion is a trim or a delete, in both forms that a command may need.
type deletion struct {
	// forcible means that the command has --force.
	forcible, force bool
	// prefix is set for a delete of many streams.
	prefix string
	// here runs on the catalog. It fails with the owner's address if the owner must run it.
	here func(s *broker.Session, tops []catalog.Topology, force bool) error
	// atServer runs at the server that --server names, or at that owner.
	atServer func(*client.Client) error
}

// runDeletion runs d at its target.
func (a *deleteCommands) runDeletion(ctx context.Context, tg target, mode node.Mode, d deletion) error {
	return a.withRoute(ctx, tg, mode, d.atServer, func(via *route) error { return d.run(ctx, via) })
}

// run runs d on an opened deployment, or at the owner if there is one.
func (d deletion) run(ctx context.Context, via *route) error {
	err := d.here(via.Session, via.tops, false)
	if elsewhere, ok := errors.AsType[*localtier.NotOwnerError](err); ok {
		served, cause := via.Admin(ctx, elsewhere.Owner, func(owner *client.Client) error { return d.atOwner(ctx, owner) })
		if served {
			return cause
		}
		if err := d.checkForcible(ctx, via.Session, elsewhere.Stream); err != nil {
			return err
		}
		err = broker.RefuseDelete(elsewhere.Shard, fmt.Sprintf("its writer at %s cannot be asked to delete them (%v); retry when it can", elsewhere.Owner, cause))
		if d.forcible {
			err = broker.OfferForce(err)
		}
	}
	if d.force && (errors.Is(err, broker.ErrUnpublished) || errors.Is(err, catalog.ErrNotFound)) {
		return d.here(via.Session, via.tops, true)
	}
	return err
}

// atOwner runs a direct delete at a writer. A writer would narrow a prefix to the token's streams
// and report success, so the token must cover all of it. The preview of a retention rule needs
// exactly that right, and changes nothing.
func (d deletion) atOwner(ctx context.Context, owner *client.Client) error {
	if d.prefix != "" {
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

// checkForcible fails if mirrored rows would also stop a forced delete, so that no error advises one.
func (d deletion) checkForcible(ctx context.Context, s *broker.Session, stream string) error {
	switch {
	case d.force:
		return nil // the forced attempt checks this itself
	case d.prefix != "":
		return s.CheckPrefixAbsorbed(ctx, d.prefix)
	case stream != "":
		return s.CheckAbsorbed(ctx, stream)
	}
	return nil
}

// deleteStreamDirectly is runDeletion for one stream without --server, and returns that stream afterwards.
func (a *deleteCommands) deleteStreamDirectly(ctx context.Context, tg target, stream string, d deletion) (s catalog.Stream, err error) {
	err = a.withRoute(ctx, tg, node.ModeWrite, d.atServer, func(via *route) (err error) {
		if err = d.run(ctx, via); err != nil {
			return explainMissing(stream, err)
		}
		if s, err = via.tier.Catalog.Stream(ctx, stream); d.force && errors.Is(err, catalog.ErrNotFound) {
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

// warnSkipped reports the shards in which a delete was forced.
func (a *deleteCommands) warnSkipped(shards []segment.Shard) {
	if len(shards) > 0 {
		fmt.Fprintf(a.err, "strandline: warning: no writer could be reached for shards %v. The delete also covers unpublished rows there, "+
			"but those may return if their writer accepted them while cut off from the catalog, or runs release 0.3.0 or older. "+
			"Once those shards have a writer, run strandline status, which reports any rows that remain\n", shards)
	}
}
