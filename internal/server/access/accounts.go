package access

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
)

const (
	// MaxCountedCallers have counters of their own. Further callers are counted together as OtherCallers.
	MaxCountedCallers = 200
	// OtherCallers is not a valid name of a token or a principal.
	OtherCallers = "(other)"
	// maxAccounts bounds the memory for principals, whose names an identity provider chooses. Further
	// ones share an account. The token file bounds the tokens.
	maxAccounts = 10_000
	// sweepEvery is how long an account must be idle before a new caller can replace it.
	sweepEvery = 10 * time.Minute
	// maxShownName shortens the subject of a certificate or of an OAuth token.
	maxShownName = 256
)

// Accounts has an Account for each recent caller of a server. The zero value is ready for use.
type Accounts struct {
	mu      sync.RWMutex
	byName  map[string]*Account
	counted int      // accounts with counters of their own
	others  *Account // nil until it is needed
	swept   time.Time
}

// OfToken returns a token's account, which from then on has the token's current quota.
func (s *Accounts) OfToken(r Rights) *Account {
	a := s.find(r.Name)
	if a == nil {
		a = s.add(r.Name, false)
	}
	a.setQuota(r.Quota)
	return a
}

// Named returns the account of a Kafka principal, or of a caller that another writer has authenticated.
func (s *Accounts) Named(name string) *Account {
	if a := s.find(name); a != nil {
		return a
	}
	return s.add(name, true)
}

func (s *Accounts) find(name string) *Account {
	s.mu.RLock()
	defer s.mu.RUnlock()
	a := s.byName[name]
	if a != nil && !a.seen.Load() {
		a.seen.Store(true)
	}
	return a
}

func (s *Accounts) add(name string, mayShare bool) *Account {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.byName[name]; a != nil {
		return a
	}
	if s.byName == nil {
		s.byName = map[string]*Account{}
	}
	if s.counted == MaxCountedCallers || len(s.byName) >= maxAccounts {
		s.sweep()
	}
	if mayShare && len(s.byName) >= maxAccounts {
		return s.othersLocked()
	}
	a := newAccount(name)
	if s.counted < MaxCountedCallers {
		s.counted++
	} else {
		a.counters = s.othersLocked().counters
	}
	s.byName[name] = a
	return a
}

func newAccount(name string) *Account {
	a := &Account{name: name, counters: new(counters), born: time.Now()}
	a.seen.Store(true)
	return a
}

func (s *Accounts) othersLocked() *Account {
	if s.others == nil {
		s.others = newAccount(OtherCallers)
	}
	return s.others
}

func (s *Accounts) hasOwnCounters(a *Account) bool {
	return s.others == nil || a.counters != s.others.counters
}

// sweep removes the accounts that were not used since the previous sweep, and owe nothing to a quota.
func (s *Accounts) sweep() {
	if time.Since(s.swept) < sweepEvery {
		return
	}
	s.swept = time.Now()
	for name, a := range s.byName {
		if a.seen.Swap(false) || a.usesQuota() {
			continue
		}
		if s.hasOwnCounters(a) {
			s.counted--
		}
		delete(s.byName, name)
	}
}

// Usage is a caller's counters since its account began.
type Usage struct {
	Caller                             string
	Requests, AppendedBytes, ReadBytes int64
	Refusals                           map[Resource]int64 // without zeros
}

// Usage returns at most MaxCountedCallers callers, and OtherCallers.
func (s *Accounts) Usage() (out []Usage) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, a := range s.byName {
		if s.hasOwnCounters(a) {
			out = append(out, a.usage())
		}
	}
	if s.others != nil {
		out = append(out, s.others.usage())
	}
	return out
}

func (a *Account) usage() Usage {
	c := a.counters
	u := Usage{Caller: a.shownName(), Requests: c.requests.Load(), AppendedBytes: c.appended.Load(), ReadBytes: c.read.Load(), Refusals: map[Resource]int64{}}
	for r := range Resource(resources) {
		if n := c.refusals[r].Load(); n > 0 {
			u.Refusals[r] = n
		}
	}
	return u
}

func (a *Account) shownName() string { return printable.Name(a.name[:min(len(a.name), maxShownName)]) }

// LimitedCaller is a caller that a server has refused or held back within LimitedWindow.
type LimitedCaller struct {
	Caller string `json:"caller"`
	// Reasons are names of resources.
	Reasons []string `json:"reasons"`
	Quota
}

// Limited returns up to MaxCountedCallers of them, sorted by name.
func (s *Accounts) Limited() []LimitedCaller {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := []LimitedCaller{}
	add := func(a *Account) {
		if reasons := a.limitedBy(); reasons != nil {
			out = append(out, LimitedCaller{Caller: a.shownName(), Reasons: reasons, Quota: a.Quota()})
		}
	}
	for _, a := range s.byName {
		add(a)
	}
	if s.others != nil {
		add(s.others)
	}
	slices.SortFunc(out, func(x, y LimitedCaller) int { return cmp.Compare(x.Caller, y.Caller) })
	return out[:min(len(out), MaxCountedCallers)]
}
