package sealing

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/streams/reflimit"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Shard is what a Sealer needs from its shard.
type Shard interface {
	// ChainRow returns the chain's row as last seen.
	ChainRow() catalog.ChainRow
	// QueueChanged returns nil if no sealed segment waits for its upload. Otherwise the channel is
	// closed when that may have changed.
	QueueChanged() <-chan struct{}
	// StoredSlots counts the slots that were acknowledged without the catalog, and are not absorbed yet.
	StoredSlots() int
	// Roll opens a segment after id, if that is still the newest.
	Roll(ctx context.Context, id segment.ID) (rolled bool, err error)
	// LowOnDisk reports whether appends will soon be refused for lack of space.
	LowOnDisk() bool
	// NoteFailure reports a failure that will be retried.
	NoteFailure(doing string, err error)
}

// Options configure a Sealer. All are required.
type Options struct {
	Window        time.Duration // between early seals
	DefaultWindow time.Duration // replaces Window while a directory has too many files
	RetryPause    time.Duration // is added to the window after a failed seal
	Pacing        Pacing
	RefLimits     reflimit.Limits
	Budget        *Budget
	// MirrorLimited reports whether the mirror's rate limit is slowing appends down.
	MirrorLimited func(now time.Time) bool
}

// Wait is what an append's acknowledgement waits for.
type Wait int

// Only ForUpload needs a seal.
const (
	ForDisk Wait = iota
	ForMirror
	ForUpload
)

// Sealer seals one shard's segments early. It is safe for concurrent use, and holds none of its
// locks while it calls the shard.
type Sealer struct {
	*shardenv.Env
	shard Shard
	opts  Options

	mu      sync.Mutex
	wanted  segment.ID    // under mu: the newest segment that an acknowledgement waits for
	hurried segment.ID    // under mu: see Hurry
	soon    chan struct{} // wakes Run; capacity 1
	atOnce  chan struct{} // capacity 1

	blocked      blockedReport
	bursts       shardBursts
	callers      lockstep
	lastBurst    atomic.Value  // see RepeatsBurst
	lastSealed   atomic.Uint64 // the segment of the last early seal
	tooManyFiles atomic.Bool
	refs         reflimit.Backlog
}

// New returns a Sealer, which seals nothing until Run is called.
func New(env *shardenv.Env, shard Shard, o Options) *Sealer {
	return &Sealer{Env: env, shard: shard, opts: o, soon: make(chan struct{}, 1), atOnce: make(chan struct{}, 1)}
}

// Want requests an early seal of segment id.
func (s *Sealer) Want(id segment.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// With a short window, the first request may have found the segment empty; see BatchQueued.
	repeated := s.wanted == id && s.opts.Window > ShortWindow
	if s.wanted > id || repeated {
		return
	}
	s.wanted = id
	s.wake()
}

// Hurry marks segment id as the backlog of a bulk load, whose sender stops until it is uploaded. If the
// segment is wanted, it skips the window as far as the writer has budget to spare.
func (s *Sealer) Hurry(id segment.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id > s.hurried {
		s.hurried = id
		s.wake()
	}
}

// Hurries reports whether a bulk load waits for the upload of a sealed segment to a remote bucket.
func (s *Sealer) Hurries(id segment.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return id <= s.hurried && s.opts.Pacing != PaceDirectory
}

// largeBacklog is enough bytes to pay for a slot's request and refs. Such a segment does not wait for
// the previous upload either, so that the two overlap.
const largeBacklog = 4 << 20

// demand is why the open segment is to be sealed.
type demand int

const (
	unwanted demand = iota
	awaited
	hurried
	hurriedAndLarge
)

func (s *Sealer) wake() {
	select {
	case s.soon <- struct{}{}:
	default: // the loop is about to look anyway
	}
}

// WantNow asks for the open segment to be sealed at once.
func (s *Sealer) WantNow() {
	select {
	case s.atOnce <- struct{}{}:
	default:
	}
}

// Run seals early for shared acknowledgements once three conditions hold: the shard
// has no slot queued, its last early seal is a shared window ago, and the writer's budget
// allows it. Until then rows accumulate in the open segment. untilSeal has the exceptions.
func (s *Sealer) Run(ctx context.Context) {
	var last, notBefore time.Time
	reserved, streak := false, 0
	for {
		var due <-chan time.Time
		need, queueChanged := s.state()
		now := time.Now()
		wait := notBefore.Sub(now)
		bursts := s.bursts.wait(now)
		if !reserved {
			wait = max(wait, s.untilSeal(now, last, need, bursts))
		}
		switch {
		case need == unwanted || queueChanged != nil:
			// A reservation is not saved for later: that would allow unbounded bursts.
			reserved = reserved && wait > 0
			if reserved {
				due = time.After(wait)
			}
		case wait > 0:
			due = time.After(wait)
		case !reserved:
			notBefore, reserved = now.Add(s.opts.Budget.seals.ReserveN(now, 1).DelayFrom(now)), true
			continue
		default:
			frequent := s.Window() <= ShortWindow && now.Sub(last) < s.opts.DefaultWindow/2
			last, reserved = now, false
			s.lastSealed.Store(uint64(s.WAL().State().Segment))
			s.bursts.sealed(now)
			s.callers.sealed()
			s.opts.Budget.callers.sealed()
			if !s.seal(ctx) {
				notBefore = now.Add(s.Window() + s.opts.RetryPause)
				due = time.After(time.Until(notBefore))
			}
			if streak++; !frequent {
				streak = 0
			} else if streak > BusySeals {
				s.openAhead(ctx)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.atOnce:
			s.seal(ctx)
		case <-s.soon:
		case <-queueChanged:
		case <-bursts.ended:
		case <-due:
		}
		wakeup.Yield(ctx)
	}
}

// BusySeals in quick succession make it likely that another follows.
const BusySeals = 4

// openAhead creates the next segment during an upload, so that the next append need not wait for
// that. Such a segment repeats the whole producer table, so that must be small.
func (s *Sealer) openAhead(ctx context.Context) {
	const fewProducers = 100
	if st := s.WAL().State(); !st.Open && st.Start.ProducersFrom == 0 && len(st.Start.Producers) <= fewProducers {
		if _, err := s.shard.Roll(ctx, st.Segment); err != nil && ctx.Err() == nil {
			s.shard.NoteFailure("create a segment", err)
		}
	}
}

// untilSeal is the wait before the shard may reserve an early seal.
func (s *Sealer) untilSeal(now, last time.Time, need demand, bursts burstWait) time.Duration {
	wait := s.Window() - now.Sub(last)
	if s.opts.Pacing == PaceBucket {
		spare := untilSpare(s.opts.Budget.seals, now)
		if bursts.blocked || need >= hurried {
			wait = min(wait, spare)
		} else if gather, ok := s.skipForCallers(now); ok {
			wait = max(min(wait, spare), gather)
		}
	}
	// A blocked producer sends a fixed amount per upload, so its buffered records would expire.
	if !bursts.blocked && need != hurriedAndLarge {
		wait = max(wait, max(s.refs.Interval(now), s.outageInterval())-now.Sub(last))
	}
	return max(wait, bursts.left)
}

// state reports whether a shared acknowledgement waits for the open segment. If its seal has to wait
// for a queued slot, queueChanged is closed when the queue may have changed.
func (s *Sealer) state() (_ demand, queueChanged <-chan struct{}) {
	s.mu.Lock()
	id, backlog := s.wanted, s.hurried
	s.mu.Unlock()
	st := s.WAL().State()
	if !st.Open || st.Segment > id || s.WAL().Err() != nil {
		return unwanted, nil
	}
	if st.Segment != backlog {
		return awaited, s.shard.QueueChanged()
	}
	if st.Durable.Segment == backlog && st.Durable.Byte >= largeBacklog {
		return hurriedAndLarge, nil
	}
	return hurried, s.shard.QueueChanged()
}

func (s *Sealer) seal(ctx context.Context) (ok bool) {
	_, err := s.WAL().Seal(ctx)
	if err != nil && ctx.Err() == nil && !errors.Is(err, wal.ErrClosed) {
		s.shard.NoteFailure("seal a segment", err)
	}
	return err == nil
}
