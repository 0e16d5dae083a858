package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/segment"
)

// confirmReshard warns if a reshard may strand rows, stop writers or exceed the entry ports, and on a terminal asks first.
func (a *configureCommands) confirmReshard(ctx context.Context, t *tier, plan node.Plan, f *topologyFlags) error {
	warned, question := a.warnOfEntryPorts(ctx, t, plan, &f.caller), "Reshard anyway?"
	for _, top := range plan.Close {
		view, err := assign.Read(ctx, t.Catalog, top.Epoch)
		if err != nil {
			return err
		}
		table := t.Catalog.Mirror()
		owners := checkOwners(ctx, view)
		owners.mirrored = table.Known() == mirrortable.Enabled
		for _, warning := range owners.warnings(top.Epoch, f.drain) {
			warned = true
			fmt.Fprintf(a.err, "strandline: warning: %s\n", warning)
		}
		if len(owners.awaited) > 0 {
			question = fmt.Sprintf("Reshard anyway, and pause appends to all shards for up to %v?", f.drain)
		}
	}
	if warned && !f.dryRun && a.interactive() && !a.confirmed(ctx, question) {
		return errors.New("reshard cancelled; nothing was changed")
	}
	return nil
}

// epochOwners describes the owners of an epoch's shards. Its maps are by address.
type epochOwners struct {
	running, down int // shards with a valid lease

	// atRisk are the shards whose owner is down and not known to have published everything.
	// For a static writer, the catalog cannot tell a released lease from an expired one.
	atRisk map[string][]segment.Shard
	// awaited owners are at risk and have a valid lease, so a reshard waits for them.
	awaited map[string]bool
	// displaced are the shards of static writers that run alongside automatic ones.
	displaced map[string][]segment.Shard

	mirrored bool // mirroring is on
}

func checkOwners(ctx context.Context, v *assign.View) epochOwners {
	o := epochOwners{atRisk: map[string][]segment.Shard{}, awaited: map[string]bool{}, displaced: map[string][]segment.Shard{}}
	beating := map[string]bool{}
	for _, m := range v.Members {
		if !m.Overdue() {
			beating[m.ID] = true
		}
	}
	listening := map[string]bool{"": true} // an embedded writer has no address to try
	for i := range v.Shards {
		s := &v.Shards[i]
		address, leased, static := s.Row.Address, v.Now.Before(s.Row.LeaseEnd), s.Member() == ""
		up := static && leased || beating[s.Member()]
		if _, tried := listening[address]; up && !tried {
			listening[address] = accepts(ctx, address)
		}
		if up && static && len(beating) > 0 && !assign.IsTaker(s.Row.Owner) {
			o.displaced[address] = append(o.displaced[address], s.Row.Shard)
		}
		if up = up && listening[address]; leased && up {
			o.running++
		} else if leased {
			o.down++
		}
		if !up && !s.Published() && address != "" {
			if o.atRisk[address] = append(o.atRisk[address], s.Row.Shard); leased {
				o.awaited[address] = true
			}
		}
	}
	return o
}

func (o epochOwners) warnings(epoch segment.Epoch, drain time.Duration) (out []string) {
	for _, address := range sorted(o.atRisk) {
		stall := ""
		if o.awaited[address] {
			stall = fmt.Sprintf("Appends to all shards pause for up to %v (--drain) while the reshard waits for it. ", drain)
		}
		if o.mirrored {
			stall += "The reshard publishes its mirrored rows, so only ack=local rows are at risk. "
		}
		out = append(out, fmt.Sprintf("the writer of %s of epoch %d (%s) is down or unreachable and may hold unpublished rows. %s"+
			"Unless it stopped cleanly, start it before resharding, or recover the rows from its disk afterwards with strandline salvage",
			health.ShardList(o.atRisk[address]), epoch, address, stall))
	}
	for _, address := range sorted(o.displaced) {
		out = append(out, fmt.Sprintf("the static writer of %s of epoch %d (%s) runs alongside automatic writers, which may take its shards of the new epoch. "+
			"It then stops with exit code 4. Restart it without shard flags before resharding",
			health.ShardList(o.displaced[address]), epoch, cmp.Or(address, "embedded")))
	}
	return out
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
