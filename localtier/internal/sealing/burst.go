package sealing

import (
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// A blocked Kafka producer sends its next batches as soon as the last ones are acknowledged, so its
// rate is its bytes in flight per upload, and a batch that just misses an upload takes twice as long.
// Its connection therefore groups the batches into a burst (topic.Batch.Burst), and they request
// their upload when that has ended. The shard then skips its window, as far as the writer has budget
// to spare.

// MaxGather limits a seal's wait for other bursts, as does the duration of the last upload.
const MaxGather = 25 * time.Millisecond

// shardBursts lets the bursts of several blocked producers share an upload. Otherwise the first to
// end would seal the segment, and the producers would take turns, with twice as many uploads.
type shardBursts struct {
	mu        sync.Mutex
	ends      []<-chan struct{} // of the waiting bursts
	waiting   int               // bursts with a batch in the open segment
	uploading int               // bursts with a batch in the last early seal
	expected  int               // bursts in flight when the last upload ended

	sealedAt   time.Time
	gatherFrom time.Time // the end of that upload, or the first batch after it
	patience   time.Duration
}

// join records a queued batch, and reports whether the seal loop has to check again. A batch without
// a burst counts as a complete one.
func (b *shardBursts) join(ended <-chan struct{}, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if slices.Contains(b.ends, ended) {
		return false
	}
	if b.waiting == 0 {
		b.gatherFrom = now
	}
	if ended != nil {
		b.ends = append(b.ends, ended)
	}
	b.waiting++
	return b.waiting == 1 || b.waiting == b.expected
}

func (b *shardBursts) sealed(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.uploading, b.sealedAt = b.waiting, now
	b.waiting, b.ends = 0, nil
}

func (b *shardBursts) uploaded(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expected, b.uploading = b.waiting+b.uploading, 0
	b.gatherFrom, b.patience = now, min(now.Sub(b.sealedAt), MaxGather)
}

// burstWait is how blocked producers affect the next seal.
type burstWait struct {
	blocked bool            // one has a batch in the open segment
	left    time.Duration   // how long to wait for more batches
	ended   <-chan struct{} // nil, or closed when that wait may be over early
}

// wait delays the seal until the expected bursts have joined and ended, or the patience is used up.
func (b *shardBursts) wait(now time.Time) burstWait {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting == 0 {
		return burstWait{}
	}
	left := b.patience - now.Sub(b.gatherFrom)
	if b.waiting < b.expected {
		return burstWait{blocked: true, left: left}
	}
	for _, ended := range b.ends {
		if !wakeup.Closed(ended) {
			return burstWait{blocked: true, left: left, ended: ended}
		}
	}
	return burstWait{blocked: true}
}

// AwaitsBurst decides whether a batch requests its upload only when its burst has ended. That helps
// only if the upload would otherwise start at once. client is topic.Batch.Blocked.
func (s *Sealer) AwaitsBurst(wait Wait, client string) bool {
	uploadsAtOnce := client != "" || s.Window() <= ShortWindow
	return uploadsAtOnce && wait == ForUpload
}

// JoinBurst makes the next seal wait for the rest of a blocked producer's burst.
func (s *Sealer) JoinBurst(wait Wait, client string, ended <-chan struct{}) {
	if client == "" || wait != ForUpload {
		return
	}
	if s.bursts.join(ended, time.Now()) {
		s.wake()
	}
}

// RepeatsBurst records a batch's burst, and reports whether the previous call had the same one.
func (s *Sealer) RepeatsBurst(burst <-chan struct{}) bool { return s.lastBurst.Swap(burst) == burst }

// Uploaded records the end of an upload. It must precede the acknowledgements, which start the next bursts.
func (s *Sealer) Uploaded() {
	now := time.Now()
	s.bursts.uploaded(now)
	s.callers.uploaded(now)
	s.opts.Budget.callers.uploaded(now)
}
