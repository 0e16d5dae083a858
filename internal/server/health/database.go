package health

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

const dismissLoss = "strandline catalog-failover --dismiss-loss"

// Standby describes the synchronous replication of a PostgreSQL primary.
type Standby struct {
	// Names is the setting synchronous_standby_names. It is empty if commits wait for no standby.
	Names   string `json:"names"`
	Missing bool   `json:"missing"`
	// Waiting counts the stalled commits that this database role can see.
	Waiting int `json:"waiting_commits"`
}

// readStandby returns nil unless the catalog is a PostgreSQL primary.
func readStandby(ctx context.Context, n *node.Node) (*Standby, error) {
	s, err := cmp.Or(n.Direct, n.Catalog).Server().StandbyStatus(ctx)
	if err != nil || !s.Known {
		return nil, err
	}
	return &Standby{Names: s.Names, Missing: s.Missing(), Waiting: s.Waiting}, nil
}

// explain names a missing standby as the likely cause of a failed read.
func (s *Standby) explain(err error) error {
	if s == nil || !s.Missing {
		return err
	}
	return fmt.Errorf("%w; PostgreSQL is waiting for a synchronous standby: %s", err, standby.Advice)
}

// readDatabase reads what decides whether the database's failovers count as lossless.
func (st *Status) readDatabase(ctx context.Context, n *node.Node) (err error) {
	if st.CatalogFailover, err = lostcommits.ReadFailover(ctx, n.Catalog); err != nil {
		return err
	}
	st.LostCommits, err = lostcommits.ReadEvidence(ctx, n.Catalog)
	return err
}

// databaseProblems come first in the verdict, because they cause many of the others.
func (st *Status) databaseProblems() (out []Problem) {
	out = st.outageProblems()
	if s := st.Standby; st.CommitsStalled() && st.Outage == nil {
		what := fmt.Sprintf("No synchronous standby confirms PostgreSQL's commits (synchronous_standby_names = %q), so all writes to the catalog stall", s.Names)
		if s.Waiting > 0 {
			what += ", with " + printable.Count(s.Waiting, "commit") + " waiting"
		}
		out = append(out, Problem{
			what + ". Heartbeats, leases, readiness and background jobs are not checked until commits resume.",
			"Fix this first: " + standby.Advice + ". " + WritersInOutage,
		})
	}
	out = append(out, st.dependencyProblems()...)
	if e := st.LostCommits; e != nil {
		what := "The database lost commits that it had acknowledged"
		if st.CatalogFailover == lostcommits.Lossless {
			what += ", although its failovers are declared lossless"
		}
		out = append(out, Problem{
			fmt.Sprintf("%s. Found at %s: %s", what, e.Time.Format(time.RFC3339), e.Detail),
			"Check your applications' latest records and transactions from before then. Repair the replication, or declare failovers lossy. Then run: " + dismissLoss,
		})
	}
	return out
}
