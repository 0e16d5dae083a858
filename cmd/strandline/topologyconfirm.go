package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/segment"
)

// confirmReshard warns if closing the epochs may strand rows, and on a terminal asks first.
func (a *app) confirmReshard(ctx context.Context, cat catalog.Catalog, closing []catalog.Topology, dryRun bool) error {
	warned := false
	for _, top := range closing {
		view, err := assign.Read(ctx, cat, top.Epoch)
		if err != nil {
			return err
		}
		down := shardsAtRisk(ctx, view)
		for _, address := range sorted(down) {
			warned = true
			fmt.Fprintf(a.err, "strandline: warning: the writer of %s of epoch %d (%s) is down or unreachable and may hold unpublished rows. "+
				"Unless it stopped cleanly, start it before resharding, or recover the rows from its disk afterwards with strandline salvage\n",
				shardList(down[address]), top.Epoch, address)
		}
	}
	if warned && !dryRun && isTerminal(a.in) && isTerminal(a.err) && !a.confirmed(ctx, "Reshard anyway?") {
		return errors.New("reshard cancelled; nothing was changed")
	}
	return nil
}

// shardsAtRisk lists, by address, the shards whose owner is down and not known to have published
// everything. For a static writer, the catalog cannot tell a released lease from an expired one.
func shardsAtRisk(ctx context.Context, v *assign.View) map[string][]segment.Shard {
	down, listening := map[string][]segment.Shard{}, map[string]bool{}
	for i := range v.Shards {
		s := &v.Shards[i]
		address := s.Row.Address
		if s.Published() || address == "" {
			continue
		}
		up := v.Now.Before(s.Row.LeaseEnd)
		if id := s.Member(); id != "" {
			up = slices.ContainsFunc(v.Members, func(m assign.Member) bool { return m.ID == id && m.Age < assign.DeadAfter/2 })
		}
		if _, tried := listening[address]; up && !tried {
			listening[address] = accepts(ctx, address)
		}
		if !up || !listening[address] {
			down[address] = append(down[address], s.Row.Shard)
		}
	}
	return down
}

// accepts reports whether a writer's advertised URL accepts a connection.
func accepts(ctx context.Context, address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	port := u.Port()
	if port == "" {
		port = u.Scheme
	}
	conn, err := (&net.Dialer{Timeout: askTime}).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), port))
	return err == nil && conn.Close() == nil
}
