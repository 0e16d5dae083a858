package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

const (
	// PollEvery is how often the heads are read while somebody waits.
	PollEvery = 20 * time.Millisecond
	// trustFor limits how long an outcome is used that the database may have lost.
	trustFor = time.Second
	// keepForgotten is how often forgotten aborts are dropped from memory.
	keepForgotten = time.Hour
)

// Outcome says what a reader of committed records does with a row.
type Outcome uint8

// The outcomes.
const (
	Open      Outcome = iota // stop before the row
	Committed                // return it
	Aborted                  // skip it; it may be cleaned
	Void                     // skip it, and keep it
)

// Hidden reports whether the row is skipped.
func (o Outcome) Hidden() bool { return o == Aborted || o == Void }

func (o Outcome) String() string { return [...]string{"open", "committed", "aborted", "void"}[o] }

// View is all outcomes at one moment. It is immutable. Later transactions are Open in it.
type View struct {
	Heads
	Ranges [Lanes][]Range // in order
	// Reopened counts the views of this process in which a transaction that had ended was open again,
	// because the database had lost its last commits. It also counts those in which an open one turned out
	// to be in doubt. After either, earlier results of LocateOpen are incomplete.
	Reopened int
	// Damage is empty unless Outcomes.Partial is set. All transactions of its lanes are Open.
	Damage Damage
	// Session is the database session in which the view was read. It is empty if that is not known.
	Session catalog.Session

	read, listed time.Time // when reading it began, and when all ranges were last read
	expires      time.Time
	round        uint64
}

// Of returns an outcome. Zero is Committed.
func (v *View) Of(n Number) Outcome {
	if n == 0 {
		return Committed
	}
	if !v.Lanes[n.Lane()].Ended(n) {
		return Open
	}
	ranges := v.Ranges[n.Lane()]
	switch i := rangeAt(ranges, n); {
	case i == len(ranges) || n < ranges[i].First:
		return Committed
	case ranges[i].Void:
		return Void
	}
	return Aborted
}

func rangeAt(ranges []Range, n Number) int {
	i, _ := slices.BinarySearchFunc(ranges, n, func(r Range, n Number) int { return cmp.Compare(r.Last, n) })
	return i
}

// next makes one query, unless there are new aborts.
func (v *View) next(ctx context.Context, state catalog.StateStore) (*View, error) {
	next := &View{Ranges: v.Ranges, read: time.Now(), listed: v.listed}
	heads, damage, err := readLanes(ctx, state)
	if err != nil {
		return nil, err
	}
	next.Heads, next.Reopened, next.Damage = *heads, v.Reopened, damage
	reopened := slices.ContainsFunc(heads.Running(), func(r Running) bool { return v.Of(r.Number) != Open })
	if reopened || heads.lossFoundSince(&v.Heads) {
		next.Reopened++
	}
	if time.Since(v.listed) >= keepForgotten {
		v, next.Ranges, next.listed = &View{}, [Lanes][]Range{}, next.read
	}
	var changed []Lane
	for l := range Lane(Lanes) {
		if damage[l] != nil {
			next.Ranges[l] = nil
			continue
		}
		was, now, known := &v.Lanes[l], &heads.Lanes[l], v.Ranges[l]
		if !now.Continues(was) {
			was, known = &Head{}, nil
		} else if now.Aborts == was.Aborts {
			continue
		}
		added, err := ReadRangesSince(ctx, state, was.Frontier(), now)
		if errors.Is(err, ErrUnreadable) {
			next.Lanes[l], next.Ranges[l], next.Damage[l] = Head{Lane: l}, nil, err
			continue
		}
		if err != nil {
			return nil, err
		}
		next.Ranges[l], changed = mergeRanges(known, added), append(changed, l)
	}
	if changed != nil {
		if heads, _, err = readLanes(ctx, state); err != nil {
			return nil, err
		}
	}
	for _, l := range changed { // between the queries, an abort may have been lost in a failover, or forgotten
		if !heads.Lanes[l].Continues(&next.Lanes[l]) {
			return nil, fmt.Errorf("%w: %w while the outcomes of transactions were read; retry", catalog.ErrUnavailable, catalog.ErrSessionEnded)
		}
		next.Lanes[l].Forgotten, next.Lanes[l].Forgets = heads.Lanes[l].Forgotten, heads.Lanes[l].Forgets
	}
	next.expires = time.Now().Add(trustFor)
	return next, nil
}

// Outcomes caches a View. It is safe for concurrent use, starts no goroutine, and makes no query until it is asked.
type Outcomes struct {
	// Poll replaces PollEvery if it is longer. Set it before the first call.
	Poll time.Duration
	// Partial accepts views with unreadable lanes. Readers must not set it, or they would wait instead of failing.
	Partial bool
	// Hint lets views tell their Session.
	Hint dbsession.Hint

	state catalog.StateStore
	turn  chan struct{} // held while reading

	mu      sync.Mutex
	view    *View
	rounds  uint64        // reads begun
	woken   uint64        // the first round that began after the last Wake
	changed chan struct{} // closed by Wake, and by a view with news
}

// NewOutcomes takes a catalog as any of its interfaces.
func NewOutcomes(cat catalog.StateStore) *Outcomes {
	return &Outcomes{state: cat, turn: make(chan struct{}, 1), view: &View{}, changed: make(chan struct{})}
}

// Cached returns the last view, however old. It is never nil.
func (o *Outcomes) Cached() *View {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.view
}

// Refresh returns a view whose reading began after the call. Concurrent callers share it.
func (o *Outcomes) Refresh(ctx context.Context) (*View, error) {
	o.mu.Lock()
	round := o.rounds + 1
	o.mu.Unlock()
	return o.reach(ctx, round)
}

// Recent returns a view that is younger than age, and than the last Wake.
func (o *Outcomes) Recent(ctx context.Context, age time.Duration) (*View, error) {
	o.mu.Lock()
	v, woken := o.view, o.woken
	o.mu.Unlock()
	if v.round >= woken && time.Since(v.read) < age {
		return v, nil
	}
	return o.reach(ctx, max(woken, v.round+1))
}

func (o *Outcomes) reach(ctx context.Context, round uint64) (*View, error) {
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	was := o.Cached()
	if was.round >= round {
		return was, nil
	}
	o.mu.Lock()
	o.rounds++
	o.mu.Unlock()
	var v *View
	err := statetable.RetryPolicy{Attempts: Lanes + 1, On: Outdated}.Run(ctx, func() error {
		session, err := o.Hint.Read(ctx, func(ctx context.Context) (err error) {
			v, err = was.next(ctx, o.state)
			return err
		})
		if err == nil {
			v.Session = session
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := v.Damage.Err(); err != nil && !o.Partial {
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	v.round, o.view = o.rounds, v
	if !slices.EqualFunc(v.Lanes[:], was.Lanes[:], func(a, b Head) bool { return a.Serial == b.Serial }) {
		o.signal()
	}
	return v, nil
}

func (o *Outcomes) signal() {
	close(o.changed)
	o.changed = make(chan struct{})
}

// Wake reports that this process has ended a transaction.
func (o *Outcomes) Wake() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.woken = o.rounds + 1
	o.signal()
}

// Of returns the outcome of a row that the caller has read. It returns Open only after a new query,
// so a reader sees every commit that was acknowledged before the call.
func (o *Outcomes) Of(ctx context.Context, n Number) (Outcome, error) {
	if n == 0 {
		return Committed, nil
	}
	v := o.Cached()
	if outcome := v.Of(n); outcome != Open && time.Now().Before(v.expires) {
		return outcome, nil
	}
	v, err := o.Refresh(ctx)
	if err != nil {
		return Open, err
	}
	return v.Of(n), nil
}

// Changed is closed by the next Wake, or the next view that differs.
func (o *Outcomes) Changed() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.changed
}

// Wait returns nil once any of the transactions has ended. All waiters share one poll.
func (o *Outcomes) Wait(ctx context.Context, numbers ...Number) error {
	every := max(o.Poll, PollEvery)
	for {
		changed := o.Changed()
		v, err := o.Recent(ctx, every)
		if err != nil || slices.ContainsFunc(numbers, func(n Number) bool { return v.Of(n) != Open }) {
			return err
		}
		select {
		case <-changed:
		case <-time.After(max(every-time.Since(v.read), every/4)):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		wakeup.Yield(ctx)
	}
}
