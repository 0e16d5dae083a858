package assign

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"
)

// arrivalLimit is twice the time for which Kubernetes' DNS is usually cached. A writer that is
// unreachable for longer can still forward requests, and status reports it.
const arrivalLimit = time.Minute

// Arrival keeps a new writer unready until the others have reached it. DNS caches keep a replaced
// pod's old address, and a rollout or drain that continued meanwhile could stop the last writer that
// can be given shards. One Arrival serves all epochs of a process. A nil one is always ready.
type Arrival struct {
	address string

	mu      sync.Mutex
	began   time.Time
	beats   map[string]beats // by member ID
	waiting string           // the address of a member that has yet to reach this one
}

// beats counts the different heartbeats seen of a member.
type beats struct {
	version int64
	count   int
}

// informedBeats is the count from which a heartbeat reports on this writer. The first may predate
// this writer's record, and the second may be based on a view that does.
const informedBeats = 3

// NewArrival returns nil for an advertised URL that does not depend on DNS.
func NewArrival(address string) *Arrival {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "localhost" || net.ParseIP(u.Hostname()) != nil {
		return nil
	}
	return &Arrival{address: address, beats: map[string]beats{}}
}

// observe takes in a view that was read after this writer's heartbeat.
func (a *Arrival) observe(v *View, self string) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.began.IsZero() {
		a.began = time.Now()
	} else if a.over() {
		return
	}
	a.waiting = ""
	if slices.ContainsFunc(v.Shards, func(s Shard) bool { return s.Member() == self }) {
		return // after all writers have restarted, clients need the owners at once
	}
	for _, m := range v.Members {
		if m.Address == a.address || m.Run == "" || m.Overdue() {
			continue
		}
		if seen := a.beats[m.ID]; seen.version != m.Version {
			a.beats[m.ID] = beats{m.Version, seen.count + 1}
		}
		if _, unreached := m.Unreached[self]; unreached || a.beats[m.ID].count < informedBeats {
			a.waiting = m.Address
		}
	}
}

func (a *Arrival) over() bool { return a.waiting == "" || time.Since(a.began) >= arrivalLimit }

// Ready returns an error while the wait lasts, and never afterwards.
func (a *Arrival) Ready() error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.over() {
		return nil
	}
	return fmt.Errorf("the writer at %s has not yet reached this one at %s; wait for DNS caches to expire, or check --advertise", a.waiting, a.address)
}
