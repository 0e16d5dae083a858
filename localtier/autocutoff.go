package localtier

import (
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/server/isolation"
)

// noteView records how long this writer can store or forward an append if it loses the catalog now.
// A shard that may store slots or hold local rows accepts them until its lease ends.
func (a *assigner) noteView(v *assign.View) {
	left := assign.DeadAfter + a.self.Slack
	for i := range v.Shards {
		if s := &v.Shards[i]; !s.Published() || a.limits.level.reached.Load() {
			left = max(left, s.Row.LeaseEnd.Sub(v.Now))
		}
	}
	until := time.Now().Add(left)
	a.usableUntil.Store(&until)

	hasShards := len(a.w.held()) > 0
	contact := isolation.Contact{NeedsCatalog: a.needsCatalog, Replaced: a.lostBucket && a.hadShards && !hasShards}
	a.hadShards = hasShards
	for _, m := range v.Members {
		if m.ID != a.id && m.Address != "" {
			contact.Peers = append(contact.Peers, m.Address)
		}
	}
	a.prober.Isolation.NoteContact(contact)
}

// needsCatalog reports whether heartbeats are due, and no shard accepts appends without them.
func (a *assigner) needsCatalog() bool {
	if wakeup.Closed(a.stopped) {
		return false
	}
	return !slices.ContainsFunc(a.w.held(), func(s *shardLog) bool { return s.auto.local.Load() && s.Refusal() == nil })
}

// cutOff returns an error if the writer can take no append for lack of the catalog.
func (a *assigner) cutOff() error {
	if a == nil {
		return nil
	}
	if until := a.usableUntil.Load(); until == nil || time.Now().Before(*until) {
		return nil
	}
	if !a.needsCatalog() {
		return nil
	}
	return fmt.Errorf("%w: this writer's heartbeats fail, and no shard can accept appends without them; run strandline status to see whether the catalog waits for a synchronous standby, and otherwise check the connection to it", catalog.ErrUnavailable)
}
