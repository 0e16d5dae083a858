package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/service/node"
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
func (a *app) runDeletion(ctx context.Context, tg target, mode node.Mode, d deletion) (err error) {
	if tg.at.server != "" {
		return a.withTarget(ctx, tg, mode, d.atServer)
	}
	t, err := tg.backend.open(ctx, mode)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	return a.deleteDirectly(ctx, t, &tg.at.caller, d)
}

// deleteDirectly runs d on an opened deployment, or at the owner if there is one.
func (a *app) deleteDirectly(ctx context.Context, t *tier, caller *callerFlags, d deletion) error {
	session, tops, err := commandSession(ctx, t, 0)
	if err != nil {
		return err
	}
	err = d.here(session, tops, false)
	if elsewhere, ok := errors.AsType[*localtier.NotOwnerError](err); ok {
		owner, cause := a.reachWriter(ctx, session, elsewhere.Owner, caller)
		if cause == nil {
			if cause = asked(d.atOwner(ctx, owner)); !errors.Is(cause, client.ErrForbidden) && !errors.Is(cause, client.ErrUnreachable) {
				return cause
			}
		}
		if err := d.checkForcible(ctx, session, elsewhere.Stream); err != nil {
			return err
		}
		err = broker.RefuseDelete(elsewhere.Shard, fmt.Sprintf("its writer at %s cannot be asked to delete them (%v); retry when it can", elsewhere.Owner, cause))
		if d.forcible {
			err = broker.OfferForce(err)
		}
	}
	if d.force && errors.Is(err, broker.ErrUnpublished) {
		return d.here(session, tops, true)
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

// reachWriter returns a client for the writer at an address from the catalog.
func (a *app) reachWriter(ctx context.Context, s *broker.Session, address string, caller *callerFlags) (*client.Client, error) {
	cfg, err := a.clientConfig(caller)
	if err != nil {
		return nil, err
	}
	header := http.Header{}
	if cfg.Token != nil {
		token, err := cfg.Token(ctx)
		if err != nil {
			return nil, err
		}
		if token != "" {
			header.Set("Authorization", "Bearer "+token)
		}
	}
	if _, err := probeWriter(ctx, cfg.HTTP.Transport, s.Deployment(), address, access.Admin, header); err != nil {
		return nil, err
	}
	cfg.URL = address
	return client.New(cfg)
}

// deleteStreamDirectly is deleteDirectly for one stream, and returns that stream afterwards.
func (a *app) deleteStreamDirectly(ctx context.Context, tg target, stream string, d deletion) (s catalog.Stream, err error) {
	t, err := tg.backend.open(ctx, node.ModeWrite)
	if err != nil {
		return s, err
	}
	defer func() { err = closing(err, t) }()
	if err = a.deleteDirectly(ctx, t, &tg.at.caller, d); err != nil {
		return s, explainMissing(stream, err)
	}
	if s, err = t.Catalog.Stream(ctx, stream); d.force && errors.Is(err, catalog.ErrNotFound) {
		return catalog.Stream{Name: stream, Deleted: true}, nil
	}
	return s, err
}

func explainMissing(stream string, err error) error {
	if errors.Is(err, catalog.ErrNotFound) || errors.Is(err, client.ErrNoStream) {
		return fmt.Errorf("%q: no such stream; see strandline streams", stream)
	}
	return err
}

// warnSkipped reports the shards in which a delete was forced.
func (a *app) warnSkipped(shards []segment.Shard) {
	if len(shards) > 0 {
		fmt.Fprintf(a.err, "strandline: warning: no writer could be reached for shards %v. Their unpublished rows were not deleted and "+
			"may return: run this again once the writer is back\n", shards)
	}
}
