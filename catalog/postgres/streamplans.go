package postgres

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/standby"
)

const (
	// maxSharedNames bounds the streams of one query.
	maxSharedNames = 256
	// shareWait bounds a lookup's usual wait for its turn. A more distant server gets several
	// queries at once.
	shareWait = 250 * time.Microsecond
	// maxShareWait keeps a query that hangs from holding up later ones.
	maxShareWait = 10 * time.Millisecond

	// The subquery hides the array's length. The server would otherwise plan each execution again.
	namedStreams = selectStreams + "s.name = ANY ((SELECT $1::bytea[])::bytea[])"
)

// streamLookups lets concurrent requests with StreamOnly share a query. A request joins only a
// query that has not been sent, so it sees every commit that preceded it.
type streamLookups struct {
	maxWait time.Duration // maxShareWait, except in tests

	mu       sync.Mutex
	open     *streamLookup // not sent yet; may be nil
	inFlight int

	limit    int // of queries in flight
	limitSet time.Time
}

// streamLookup is one query. Its first caller sends it.
type streamLookup struct {
	names [][]byte      // guarded by streamLookups.mu until it is sent
	turn  chan struct{} // signalled when an earlier query ends

	done      chan struct{} // closed once the fields below are set
	found     map[string]*maybeStream
	err       error
	abandoned bool // its first caller was cancelled, so err does not describe the catalog
}

// planStreamOnly serves a request with StreamOnly.
func (d *DB) planStreamOnly(ctx context.Context, name string) (catalog.Plan, error) {
	found, err := d.lookUpShared(ctx, name)
	if err != nil {
		return catalog.Plan{}, err
	}
	m := found[name]
	if m == nil {
		return catalog.Plan{}, (&maybeStream{by: []byte(name)}).check()
	}
	return catalog.StreamOnlyPlan(m.Stream, m.live), nil
}

func (d *DB) lookUpShared(ctx context.Context, name string) (map[string]*maybeStream, error) {
	alone := func() (map[string]*maybeStream, error) { return d.lookUp(ctx, [][]byte{[]byte(name)}) }
	hasOwnRules := catalog.IsBound(ctx) || standby.IsUnconfirmed(ctx)
	// Without the standby, one changed stream would fail the lookups of unchanged ones.
	if hasOwnRules || d.reads.stalled.Load() {
		return alone()
	}
	l, isFirst := d.lookups.join(name)
	if isFirst {
		d.send(ctx, l)
	} else {
		select {
		case <-l.done:
		case <-ctx.Done():
			return nil, mapError("Plan", ctx.Err())
		}
	}
	maybeAnothersFault := len(l.names) > 1 && errors.Is(l.err, errNoStandby)
	if maybeAnothersFault || l.abandoned && !isFirst {
		return alone()
	}
	return l.found, l.err
}

func (d *DB) send(ctx context.Context, l *streamLookup) {
	d.lookups.awaitTurn(l, &d.dialer.latency.Reads)
	defer d.lookups.end(l)
	l.found, l.err = d.lookUp(ctx, l.names)
	l.abandoned = l.err != nil && ctx.Err() != nil
}

func (s *streamLookups) join(name string) (l *streamLookup, isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isFirst = s.open == nil || len(s.open.names) == maxSharedNames; isFirst {
		// It stays abandoned if its sender panics.
		s.open = &streamLookup{turn: make(chan struct{}, 1), done: make(chan struct{}), abandoned: true}
	}
	s.open.names = append(s.open.names, []byte(name))
	return s.open, isFirst
}

// awaitTurn returns once l may be sent. Nobody joins it afterwards.
func (s *streamLookups) awaitTurn(l *streamLookup, trips *latency.Meter) {
	if s.isBusy(trips) {
		limit := time.NewTimer(s.maxWait)
		defer limit.Stop()
		select {
		case <-l.turn:
		case <-limit.C:
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == l {
		s.open = nil
	}
	s.inFlight++
}

func (s *streamLookups) isBusy(trips *latency.Meter) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inFlight > 0 && time.Since(s.limitSet) > time.Second {
		s.limit, s.limitSet = 1+int(trips.Recent()/shareWait), time.Now()
	}
	return s.inFlight > 0 && s.inFlight >= s.limit
}

func (s *streamLookups) end(l *streamLookup) {
	close(l.done)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight--
	if s.open == nil {
		return
	}
	select {
	case s.open.turn <- struct{}{}:
	default:
	}
}

// lookUp sends a single statement.
func (d *DB) lookUp(ctx context.Context, names [][]byte) (found map[string]*maybeStream, _ error) {
	err := d.read(ctx, "Plan", func(t *tx) error {
		found, t.clockless = make(map[string]*maybeStream, len(names)), true
		// Each stream is confirmed by itself. The same names rarely meet again, so a digest of the
		// whole query would cost a commit every time.
		digest := t.digest
		t.digest = nil
		t.queue.Queue(namedStreams, names).Query(func(rows pgx.Rows) error {
			for rows.Next() {
				m := new(maybeStream)
				if err := m.scan(rows.Scan); err != nil {
					return err
				}
				found[m.Name] = m
				digest.row(rows)
				t.sawStream(digest, m.Name)
			}
			for _, name := range names {
				if found[string(name)] == nil {
					t.sawStream(digest, string(name))
				}
			}
			return rows.Err()
		})
		return nil
	})
	return found, err
}

// sawStream notes the digest's rows as the result for one name, and empties it. It may be nil.
func (t *tx) sawStream(digest *resultDigest, name string) {
	if digest != nil {
		t.seen.Result(xxhash.Sum64String("stream "+name), digest.rows.Sum64())
		digest.rows.Reset()
	}
}
