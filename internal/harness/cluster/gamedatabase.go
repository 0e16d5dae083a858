//go:build unix

package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

// promotionDelay is how long a cluster manager takes to notice a dead primary.
const promotionDelay = 5 * time.Second

// insist retries a step of the harness, which an overloaded machine may have made time out.
func (r *run) insist(what string, step func(context.Context) error) {
	r.until(what, func() (bool, error) {
		err := step(r.ctx)
		return err == nil, err
	})
	r.event("  %s", what)
}

// failOver kills the primary and promotes the standby, which commits alone until newStandby.
func (s *strandlinePlatform) failOver(delay time.Duration) {
	old := s.site.primary
	s.event("  the primary is killed")
	s.must(old.Kill())
	s.sleep(delay)
	s.add(databaseRestarts, 1)
	s.replacePrimary()
	s.event("  the standby is promoted")
	s.primaryLink = 1 - s.primaryLink
	s.must(errors.Join(old.SaveLog(s.site.newLog("postgres")+".txt"), old.Close()))
}

func (s *strandlinePlatform) newStandby() {
	s.insist("a new standby is synchronous", s.site.addStandby)
	for _, h := range s.hosts {
		h.catalog[1-s.primaryLink].Redirect(s.site.standby.Address())
	}
}

// restartDatabase starts servers, after a clean stop if they run, and waits until commits are possible.
func (s *strandlinePlatform) restartDatabase(servers ...*pgserver.Server) {
	for _, server := range servers {
		s.insist("PostgreSQL has restarted", func(ctx context.Context) error {
			if server == s.site.primary {
				s.add(databaseRestarts, 1)
			}
			return server.Restart(ctx)
		})
	}
	s.insist("the standby is synchronous", s.site.standby.AwaitSynchronous)
}

// whenLocking calls f while a transaction of a writer is next in line for the lock on one of its shards.
// It fails if the writer registers no upload in time.
func (s *strandlinePlatform) whenLocking(h *host, f func()) error {
	ctx, cancel := context.WithTimeout(s.ctx, 20*time.Second)
	defer cancel()
	return s.schema.Intercept(ctx, pgserver.Rows{Table: "chain", Column: "address", Value: h.advertised()}, h.name, f)
}
