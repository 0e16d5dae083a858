package sim

import (
	"fmt"
	"strings"
	"time"
)

// outage is a time in which catalog calls fail.
type outage struct {
	length time.Duration
	role   string // of the only process that it affects; empty for all
	verb   string // the only operation that it affects; empty for all
	// hangs means that a call gets no response until the outage or its context ends.
	hangs bool
	end   time.Time // set by cutOff
}

func (o *outage) affects(c *call) bool {
	if c.p.immune || !strings.HasPrefix(c.what, "cat ") {
		return false
	}
	ofProcess := o.role == "" || o.role == c.p.name
	ofOperation := strings.HasPrefix(c.what[len("cat "):], o.verb)
	return ofProcess && ofOperation && time.Now().Before(o.end)
}

// cutOff begins an outage. It may overlap others.
func (s *Sim) cutOff(o outage) {
	s.note(o.role, "catalog away", fmt.Sprintf("%v %s hangs %t", o.length, o.verb, o.hangs))
	s.mu.Lock()
	defer s.mu.Unlock()
	o.end = time.Now().Add(o.length)
	s.cutOffs = append(s.cutOffs, o)
	if o.role == "" {
		s.extendOutage(o.length)
	}
	if o.hangs {
		time.AfterFunc(o.length, s.poke)
	}
}

// outageOf reports whether an outage that cutOff began affects a call, and whether the call then hangs.
func (s *Sim) outageOf(c *call) (affected, hangs bool) {
	for i := range s.cutOffs {
		if o := &s.cutOffs[i]; o.affects(c) {
			affected, hangs = true, hangs || o.hangs
		}
	}
	return affected, hangs
}

// eventCatalogAway cuts off all processes or one owner: for seconds, for long, or for longer than a lease.
func (s *Sim) eventCatalogAway() {
	o := outage{hangs: s.rng.IntN(2) == 0}
	switch n := s.rng.IntN(8); {
	case n < 3:
		o.length = s.between(time.Second, 10*time.Second)
	case n < 7:
		o.length = s.between(time.Second, s.cfg.Rates.AwayCatalogMax)
	default:
		o.length = s.between(s.cfg.Lease, s.cfg.Lease+10*time.Second)
	}
	if s.rng.IntN(2) == 0 {
		o.role = s.ownerOf(s.busyStream())
	}
	s.cutOff(o)
	s.in(s.between(0, o.length), s.drawCompanion())
}

// busyStream draws a stream that gets appends.
func (s *Sim) busyStream() string {
	if s.cfg.topics {
		return streamOf(s.drawPartition())
	}
	return streamNames[0]
}

// drawCompanion returns what else happens during an outage, besides the run's other events.
func (s *Sim) drawCompanion() func() {
	companions := []func(){s.killLeader, s.freezeOwner, s.eventTerm, s.operatorReshard}
	if load := &s.cfg.maintenance; load.promotions+load.disconnects > 0 {
		companions = append(companions, s.promoteStandby)
	}
	if n := s.rng.IntN(2 * len(companions)); n < len(companions) {
		return companions[n]
	}
	return func() {}
}

const (
	// The outage of a run of Outage begins once the shards are balanced, and every partition is in use.
	outageFrom   = 40 * time.Second
	outageLength = time.Minute
	// outagePause is how long appends may pause, and outageWindow how often one must succeed after that.
	outagePause, outageWindow = 3 * time.Second, 19 * time.Second
	// outageTakeover is how soon an owner that has lost the catalog alone must be replaced.
	outageTakeover = 13 * time.Second
)

// Outage returns a run in the recommended configuration whose only fault is an outage of the database.
// Twelve consecutive seeds cover the four kinds of outage with clients of the library, of HTTP and of Kafka.
func Outage(seed uint64) Config {
	c := []Config{Default(seed), Default(seed).WithProbes(), Default(seed).WithTopics()}[seed%3].withoutFaults()
	c.Span, c.Pace = outageFrom+outageLength+15*time.Second, 4*time.Second
	c.outageOnly = []func(*Sim){refuseAll, hangAll, awaitStandby, cutOffOneOwner}[seed%4]
	if seed%4 == 2 {
		c.maintenance.confirms = true
	}
	return c
}

func refuseAll(s *Sim) {
	s.cutOff(outage{length: outageLength})
	s.expectAppends()
}

func hangAll(s *Sim) {
	s.cutOff(outage{length: outageLength, hangs: true})
	s.expectAppends()
}

func awaitStandby(s *Sim) {
	s.note("", "standby disconnects", "")
	s.db.standby.Store(s.cat.Snapshot())
	s.in(outageLength, s.promoteStandby)
	s.expectAppends()
}

func cutOffOneOwner(s *Sim) {
	owner := s.ownerOf(s.busyStream())
	s.cutOff(outage{length: outageLength, role: owner, hangs: s.rng.IntN(2) == 0})
	s.in(outageTakeover, func() { s.expectShards(owner, 0) })
}

// expectAppends requires that the run's kind of client keeps getting acknowledgements during the outage.
func (s *Sim) expectAppends() {
	counted := []string{"append mirrored fine", "append shared fine"}
	if s.cfg.brokers {
		counted = []string{"broker append fine", "broker forwarded append fine"}
	} else if s.cfg.topics {
		counted = []string{"produce acks=" + string(acksAll)}
	}
	acknowledged := func() (n int) {
		cover := s.coverageNow()
		for _, what := range counted {
			n += cover[what]
		}
		return n
	}
	for from := outagePause; from+outageWindow <= outageLength; from += outageWindow {
		before := 0
		s.in(from, func() { before = acknowledged() })
		s.in(from+outageWindow-time.Millisecond, func() {
			if acknowledged() == before {
				s.check.violated(ruleProgress, "no %q in the %v after the first %v of an outage", counted, outageWindow, from)
			}
		})
	}
}
