package localtier

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/stall"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// watchedShard is what stalls needs from its shard.
type watchedShard interface {
	StoppedBy() error
	lastAbsorbed() segment.ID
	unpublished() (segments int, bytes int64)
	waitsOnlyForCatalog() bool
}

// stalls observes the three steps from an append to the bucket: write, seal and publish. The
// first two are sampled by the calls of Status and Ready.
type stalls struct {
	*shardenv.Env
	shard      watchedShard
	failing    func() bool
	segmentAge time.Duration

	publishing stall.Watch
	writing    unchanged[wal.Offset]
	sealing    unchanged[segment.ID]
	overLimit  atomic.Pointer[refusedAppend] // the latest that Config.MaxUnpublished refused
}

// published records an attempt to publish. After a failure the work continues, through the backoff.
func (s *stalls) published(err error) {
	if s.publishing.Result(err); err == nil {
		s.publishing.End()
	}
}

// refusedAppend is the state of a shard when it refused an append.
type refusedAppend struct {
	next     segment.Seq
	absorbed segment.ID
}

// unchanged measures how long samples have shown pending work at the same position.
type unchanged[T comparable] struct {
	mu       sync.Mutex
	position T
	since    time.Time // zero if no work was pending
}

func (u *unchanged[T]) sample(position T, pending bool) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !pending {
		u.since = time.Time{}
		return 0
	}
	if u.since.IsZero() || position != u.position {
		u.position, u.since = position, time.Now()
	}
	return time.Since(u.since)
}

// reason describes why the shard's rows do not reach the bucket, or returns "".
func (s *stalls) reason() string {
	if s.shard.StoppedBy() != nil {
		return "" // its state reports that
	}
	publishing := s.publishing.Stalled()
	if publishing != "" && s.shard.waitsOnlyForCatalog() {
		publishing = "" // Writer.Outage reports that
	}
	return cmp.Or(s.writeStalled(), publishing, s.sealStalled())
}

// slowUpload is longer than an upload to a working bucket normally takes.
const slowUpload = 2 * time.Second

func (l topicLog) Acknowledges(shard segment.Shard) bool {
	needsBucket := l.w.atLeastMinimum(l.w.batchAck(true)) == AckShared
	for _, s := range l.w.held() {
		if s.chain.Shard == shard && s.StoppedBy() == nil {
			return !needsBucket || !s.progress.uploadOverdue()
		}
	}
	return false
}

// uploadOverdue reports whether a sealed segment has waited for slowUpload, and none was published meanwhile.
func (p *progress) uploadOverdue() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	queue := p.unstored()
	if len(queue) == 0 {
		return false
	}
	return min(time.Since(queue[0].SealedAt), time.Since(p.lastAbsorbed)) >= slowUpload
}

func (s *stalls) writeStalled() string {
	if d := s.writing.sample(s.WAL().State().Durable, s.WAL().Unflushed() > 0); d >= stall.After {
		return fmt.Sprintf("no write to %s has finished for %v", s.Dir, d.Round(time.Second))
	}
	return ""
}

func (s *stalls) sealStalled() string {
	st := s.WAL().State()
	hasRows := st.Open && st.DurableNext > st.Start.Base
	age := cmp.Or(s.segmentAge, wal.DefaultSegmentAge)
	if d := s.sealing.sample(st.Segment, hasRows) - age; d >= stall.After {
		return fmt.Sprintf("segment %d in %s should have been sealed %v ago", st.Segment, s.Dir, d.Round(time.Second))
	}
	return ""
}

func (s *stalls) appendState() refusedAppend {
	return refusedAppend{next: s.WAL().State().Next, absorbed: s.shard.lastAbsorbed()}
}

// noteOverLimit records that Config.MaxUnpublished has refused an append.
func (s *stalls) noteOverLimit() {
	now := s.appendState()
	s.overLimit.Store(&now)
}

// backlogged reports whether the shard refuses appends until its publisher recovers. A publisher
// that is merely slower than the clients does not count.
func (s *stalls) backlogged() bool {
	if refused := s.overLimit.Load(); refused == nil || *refused != s.appendState() {
		return false
	}
	if segments, _ := s.shard.unpublished(); segments == 0 {
		return false // the append alone exceeded the limit
	}
	return s.failing() || s.reason() != ""
}

// stallRefusal returns an error if a disk hangs, or if no shard has room for another append.
func (w *Writer) stallRefusal() error {
	var errs []error
	held, backlogged := w.held(), 0
	for _, s := range held {
		if why := s.stalls.writeStalled(); why != "" {
			errs = append(errs, &ShardError{Chain: s.chain, Dir: s.dir, Doing: "append", Err: errors.New(why), Next: "check the disk"})
		}
		if s.stalls.backlogged() {
			backlogged++
		}
	}
	if backlogged > 0 && backlogged == len(held) {
		errs = append(errs, &BackpressureError{
			Chain: held[0].chain, RetryAfter: retryPublish,
			Reason: "every shard of this writer has reached its limit of unpublished bytes and cannot publish; run strandline status",
		})
	}
	return errors.Join(errs...)
}

// failing reports whether an operation has failed and awaits its retry.
func (p *progress) failing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastErr != nil
}
