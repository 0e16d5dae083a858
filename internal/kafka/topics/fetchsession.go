package topics

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/chainread"
)

// sessionSweep is how often a session examines its idle partitions, which keeps their ends loaded.
const sessionSweep = time.Minute

// FetchKey names a partition as a client does: by its topic's name, or else by the topic's ID.
type FetchKey struct {
	Partition
	ID UUID
}

// Key returns that of one of r.Partitions.
func (r *FetchRequest) Key(i int) FetchKey {
	key := FetchKey{Partition: r.Partitions[i].Partition}
	if r.IDs != nil {
		key.ID = r.IDs[i]
	}
	return key
}

// FetchSession has the partitions and offsets of one consumer between its fetches. A fetch reads only
// the active ones. A partition is idle from when the consumer is at its end until something changes.
// One goroutine may use a session at a time.
type FetchSession struct {
	byID     bool
	entries  map[FetchKey]*fetchEntry // nil if the session is only for one fetch
	active   []*fetchEntry            // in the order of the last fetch's results
	maxBytes int                      // the sum of the entries' limits
	turns    int64
	listed   []*fetchEntry             // in the order of the last SetAll
	logs     []*chainread.Subscription // one for each watcher that announces the entries' rows
	changes  uint64                    // Service.changes when the idle entries were last examined
	swept    time.Time
	// rulesChanged is closed if the ACLs have changed since the entries were checked.
	rulesChanged <-chan struct{}

	wake  chan struct{}
	mu    sync.Mutex
	woken []*fetchEntry
}

// fetchEntry is one partition of a session.
type fetchEntry struct {
	key      FetchKey
	from     int64
	maxBytes int
	turn     int64 // lower ones are read first

	open *partition
	sub  *chainread.Subscription
	left bookmark // where its last read ended; other consumers cannot evict it

	sentStart, sentEnd, sentStable int64
	sent, active, forgotten        bool
	idle                           bool // the later rounds of a fetch skip it
	staysActive                    bool // its end will advance without a signal
	woken                          bool // guarded by FetchSession.mu
}

// NewFetchSession returns an empty session, which the caller must close.
func NewFetchSession(byID bool) *FetchSession {
	return &FetchSession{byID: byID, entries: map[FetchKey]*fetchEntry{}, wake: make(chan struct{}, 1), swept: time.Now()}
}

// sessionOf returns a session for a request that has none.
func sessionOf(req *FetchRequest) *FetchSession {
	s := &FetchSession{byID: req.IDs != nil, wake: make(chan struct{}, 1), active: make([]*fetchEntry, len(req.Partitions))}
	entries := make([]fetchEntry, len(req.Partitions))
	for i, p := range req.Partitions {
		entries[i] = fetchEntry{key: req.Key(i), from: p.Offset, maxBytes: p.MaxBytes, active: true}
		s.active[i] = &entries[i]
	}
	return s
}

// ByID reports whether the session's keys have IDs instead of names.
func (s *FetchSession) ByID() bool { return s.byID }

// Len returns the number of partitions.
func (s *FetchSession) Len() int { return len(s.entries) }

// MaxBytes returns the sum of the partitions' limits.
func (s *FetchSession) MaxBytes() int { return s.maxBytes }

// Set adds or updates a partition. Nothing else changes its offset.
func (s *FetchSession) Set(key FetchKey, offset int64, maxBytes int) {
	e := s.entries[key]
	if e == nil {
		s.turns++
		e = &fetchEntry{key: key, turn: s.turns}
		s.entries[key] = e
	}
	s.maxBytes += maxBytes - e.maxBytes
	e.from, e.maxBytes = offset, maxBytes
	s.activate(e)
}

// SetAll replaces the partitions by those that a request lists, for a client without sessions. One
// that is unchanged stays idle. If a partition repeats, it reports false, and the caller must close s.
func (s *FetchSession) SetAll(req *FetchRequest) bool {
	before := s.turns
	s.listed = s.listed[:0]
	for i, p := range req.Partitions {
		key := req.Key(i)
		e := s.entries[key]
		if e != nil && e.turn > before {
			return false
		}
		if e == nil || e.from != p.Offset || e.maxBytes != p.MaxBytes {
			s.Set(key, p.Offset, p.MaxBytes)
			e = s.entries[key]
		}
		s.turns++
		e.turn, s.listed = s.turns, append(s.listed, e)
	}
	if len(s.entries) > len(s.listed) {
		for key, e := range s.entries {
			if e.turn <= before {
				s.Forget(key)
			}
		}
	}
	return true
}

// RespondAll is Respond after SetAll. It calls send for every partition in the request's order.
// i is the index of its result, or -1 if the partition was idle.
func (s *FetchSession) RespondAll(results []Fetched, send func(i int, key FetchKey, f Fetched)) {
	indexes := make(map[*fetchEntry]int, len(results))
	for i := range results {
		indexes[s.active[i]] = i
	}
	for _, e := range s.listed {
		if e.active {
			send(indexes[e], e.key, results[indexes[e]])
		} else {
			send(-1, e.key, Fetched{Start: e.sentStart, End: e.sentEnd, Stable: e.sentStable})
		}
	}
	s.Respond(results, func(int, FetchKey) {})
}

// Forget removes a partition, if the session has it.
func (s *FetchSession) Forget(key FetchKey) {
	if e := s.entries[key]; e != nil {
		delete(s.entries, key)
		s.maxBytes, e.forgotten = s.maxBytes-e.maxBytes, true
		e.unsubscribe()
	}
}

// Close stops watching the partitions.
func (s *FetchSession) Close() {
	for _, e := range s.active {
		e.unsubscribe()
	}
	for _, e := range s.entries {
		e.unsubscribe()
	}
	s.logs = nil
}

// Respond takes the results of the last fetch, and calls send for those that tell the consumer
// something new. Partitions with records move to the back, so that a byte limit starves none.
func (s *FetchSession) Respond(results []Fetched, send func(i int, key FetchKey)) {
	for i, f := range results {
		e := s.active[i]
		moves := f.Count > 0 || f.AtEnd || f.Resume > 0
		if moves || f.Err != nil || !e.sent || e.sentStart != f.Start || e.sentEnd != f.End || e.sentStable != f.Stable {
			send(i, e.key)
		}
		if moves {
			s.turns++
			e.turn = s.turns
		}
		e.sent, e.sentStart, e.sentEnd, e.sentStable = f.Err == nil, f.Start, f.End, f.Stable
		e.active = f.Err != nil || e.from != f.End || f.End < 0 || f.Stable != f.End || e.sub == nil || e.staysActive
	}
	s.active = slices.DeleteFunc(s.active, func(e *fetchEntry) bool { return !e.active })
}

func (s *FetchSession) activate(e *fetchEntry) {
	if !e.active && !e.forgotten {
		e.active, s.active = true, append(s.active, e)
	}
}

// begin activates every partition that has changed before the call.
func (s *FetchSession) begin(ctx context.Context, changes uint64) {
	sweep := time.Since(s.swept) >= sessionSweep
	s.logs = slices.DeleteFunc(s.logs, (*chainread.Subscription).Unused)
	if slices.ContainsFunc(s.logs, func(sub *chainread.Subscription) bool { return !sub.CatchUp(ctx) }) {
		s.Close()
		sweep = true
	}
	if sweep || changes != s.changes {
		for _, e := range s.entries {
			if !e.active && (sweep || e.open.closed.Load() || e.open.knownFirst().offset != e.sentStart) {
				s.activate(e)
			}
		}
	}
	if s.changes = changes; sweep {
		s.swept = time.Now()
	}
	s.active = slices.DeleteFunc(s.active, func(e *fetchEntry) bool { return e.forgotten })
	s.activateWoken(0)
}

// activateWoken keeps the first entries in their places, and orders the others.
func (s *FetchSession) activateWoken(keep int) {
	s.mu.Lock()
	for _, e := range s.woken {
		e.woken, e.idle = false, false
		s.activate(e)
	}
	clear(s.woken)
	s.woken = s.woken[:0]
	select {
	case <-s.wake:
	default:
	}
	s.mu.Unlock()
	slices.SortFunc(s.active[keep:], func(a, b *fetchEntry) int { return cmp.Compare(a.turn, b.turn) })
}

// subscribe must precede the read after which an entry waits or becomes idle.
func (s *FetchSession) subscribe(ctx context.Context, e *fetchEntry) (err error) {
	if e.sub != nil {
		return nil
	}
	e.sub, err = e.open.log.SubscribeVisible(ctx, e.open.stream, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !e.woken {
			e.woken, s.woken = true, append(s.woken, e)
		}
		select {
		case s.wake <- struct{}{}:
		default:
		}
	})
	if err == nil && !slices.ContainsFunc(s.logs, e.sub.SameWatcher) {
		s.logs = append(s.logs, e.sub)
	}
	return err
}

func (e *fetchEntry) unsubscribe() {
	if e.sub != nil {
		e.sub.Close()
		e.sub = nil
	}
}
