package topics

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

const (
	// maxPrefetched bounds the memory of all prefetches and prepared batches. Almost as much
	// again can hold the frames of chunks that were kept compressed.
	maxPrefetched = 48 << 20
	// These are the memory of an empty prefetch, a chunk without its frames, and a planned ref.
	prefetchBytes, chunkBytes, refBytes = 320, 112, 256
	// crowdedIdle replaces openReadIdle while memory is short.
	crowdedIdle = 2 * slowFetch
)

// prefetchKey is the offset of a consumer.
type prefetchKey struct {
	open   *partition
	offset int64
}

// prefetch is the queue of one partition's chunks that are downloaded ahead of a consumer. Fetches
// take from its front, and downloads add to its back. prefetches.mu guards all but plan.
type prefetch struct {
	prefetchState
	replay  *replay // nil once it is removed or alone
	used    time.Time
	bytes   int64 // of the chunks
	refs    int   // in plan
	turn    int64 // the last download that added a chunk
	served  bool  // a fetch has taken records from it
	ended   bool  // no more chunks will be added
	retried bool  // a download has failed since the last chunk was added

	plan prefetchPlan // only the log's running download uses it
}

// prefetchState is what a fetch needs of a prefetch.
type prefetchState struct {
	key     prefetchKey
	chunks  []prefetchedChunk // the elements never change
	cleaned int64             // as in a bookmark, before the first chunk
	takes   int               // how often the front has changed
	tried   bool              // a download has included it
	alone   bool              // a partitionRead must read this offset

	mark forgetMark // from before the oldest plan in use
	// The chunks that start no later than leased were neither deleted nor cleaned when lease began.
	lease  broker.ReadLease
	leased segment.Pos
}

type prefetchedChunk struct {
	from   segment.Pos // no row before it is wanted
	frames []byte      // nil while it is compressed
	bytes  int64
	object string

	// These describe a chunk that was kept compressed.
	decode   records.Decoder
	decoding func() []byte // waits for decodeAhead
	raw      int64         // the size of all its frames
	decoded  int64         // the memory that they take now
}

// prefetchView is a copy that needs no lock. It is zero if there is no prefetch.
type prefetchView struct {
	prefetchState
	of *prefetch
}

func (v prefetchView) active() bool { return v.of != nil && !v.alone }

// replay is the prefetches of one consumer in one log, which share an allowance of memory. A consumer
// need not have a session, so each round of a fetch moves its prefetches to a new replay.
type replay struct {
	log    broker.Log
	shared bool // it may create prefetches

	// prefetches.mu guards these.
	used    time.Time
	members int
	bytes   int64
}

// prefetches are those of a process.
type prefetches struct {
	limit    int64
	decoders chan struct{} // has an element for each buffer in use

	mu          sync.Mutex
	byKey       map[prefetchKey]*prefetch
	byLog       map[broker.Log][]*prefetch // the oldest first; see activeIn
	downloading map[broker.Log]bool
	prepared    map[prefetchKey]*preparedBatch
	bytes       int64 // of chunks, including what running downloads have reserved
	decoded     int64 // see decodedBytes
	refs        int
	replays     int // that have members
	turns       int64
}

func newPrefetches(limit int64) *prefetches {
	return &prefetches{
		limit: limit, byKey: map[prefetchKey]*prefetch{}, byLog: map[broker.Log][]*prefetch{},
		downloading: map[broker.Log]bool{}, prepared: map[prefetchKey]*preparedBatch{}, decoders: make(chan struct{}, maxDecoders),
	}
}

func (ps *prefetches) view(key prefetchKey) prefetchView {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p := ps.byKey[key]; p != nil {
		return prefetchView{p.prefetchState, p}
	}
	return prefetchView{}
}

// join moves the prefetch of an offset to a replay. It creates a missing one at a bookmark, which
// can be zero, unless memory is short.
func (ps *prefetches) join(r *replay, key prefetchKey, at bookmark) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.byKey[key]
	if p == nil {
		if ps.free() < ps.limit/64 {
			return
		}
		p = &prefetch{prefetchState: prefetchState{key: key, cleaned: at.cleaned}, plan: prefetchPlan{next: at.pos}}
		ps.byKey[key], ps.byLog[r.log] = p, append(ps.byLog[r.log], p)
	}
	if !p.alone {
		p.used = r.used
		ps.move(p, r)
	}
}

// advance removes what a fetch has taken, unless another fetch was quicker. rest is what is left of
// the view's chunks, and at is the consumer's next offset.
func (ps *prefetches) advance(v prefetchView, rest []prefetchedChunk, at bookmark) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := v.of
	if p.replay == nil || p.takes != v.takes {
		return
	}
	ps.charge(p, -bytesOf(v.chunks[:len(v.chunks)-len(rest)]))
	ps.decoded -= p.decodedBytes()
	p.chunks, p.cleaned, p.takes = slices.Concat(rest, p.chunks[len(v.chunks):]), at.cleaned, p.takes+1
	ps.decodeAhead(p)
	ps.decoded += p.decodedBytes()
	if key := (prefetchKey{p.key.open, at.offset}); key != p.key {
		if other := ps.byKey[key]; other != nil {
			ps.remove(other)
		}
		delete(ps.byKey, p.key)
		p.key, p.served, ps.byKey[key] = key, true, p
	}
	ps.retireIfDrained(p)
}

func bytesOf(chunks []prefetchedChunk) (n int64) {
	for i := range chunks {
		n += chunks[i].bytes
	}
	return n
}

// discard drops a view's chunks. Without retry, a partitionRead reads its offset.
func (ps *prefetches) discard(v prefetchView, retry bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p := v.of; p.replay != nil && p.takes == v.takes {
		ps.retire(p, retry)
	}
}

// expire drops what no consumer has come back for.
func (ps *prefetches) expire() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	oldest := time.Now().Add(-openReadIdle)
	if ps.free() < ps.limit/8 || ps.decoded > ps.limit/2 {
		oldest = time.Now().Add(-crowdedIdle)
	}
	maps.DeleteFunc(ps.prepared, func(_ prefetchKey, b *preparedBatch) bool { return b.stored.Before(oldest) })
	for _, p := range ps.byKey {
		if p.used.Before(oldest) {
			ps.remove(p)
		}
	}
	for log := range ps.byLog {
		ps.activeIn(log)
	}
}

// The methods below require mu.

func (ps *prefetches) free() int64 {
	return ps.limit - ps.bytes - int64(ps.refs*refBytes+len(ps.byKey)*prefetchBytes+len(ps.prepared)*preparedBytes)
}

// activeIn drops a log's prefetches that have no replay, and returns the others.
func (ps *prefetches) activeIn(log broker.Log) []*prefetch {
	ps.byLog[log] = slices.DeleteFunc(ps.byLog[log], func(p *prefetch) bool { return p.replay == nil })
	if len(ps.byLog[log]) == 0 {
		delete(ps.byLog, log)
	}
	return ps.byLog[log]
}

func (ps *prefetches) charge(p *prefetch, bytes int64) {
	p.bytes += bytes
	p.replay.bytes += bytes
	ps.bytes += bytes
}

func (ps *prefetches) move(p *prefetch, to *replay) {
	if from := p.replay; from != nil {
		if from.members, from.bytes = from.members-1, from.bytes-p.bytes; from.members == 0 {
			ps.replays--
		}
	}
	if p.replay = to; to != nil {
		if to.members, to.bytes = to.members+1, to.bytes+p.bytes; to.members == 1 {
			ps.replays++
		}
	}
}

func (ps *prefetches) remove(p *prefetch) {
	ps.move(p, nil)
	ps.bytes, ps.refs = ps.bytes-p.bytes, ps.refs-p.refs
	ps.decoded -= p.decodedBytes()
	p.chunks, p.bytes, p.refs = nil, 0, 0
	delete(ps.byKey, p.key)
}

func (ps *prefetches) retireIfDrained(p *prefetch) {
	if p.ended && len(p.chunks) == 0 {
		ps.retire(p, true)
	}
}

// retire lets a new prefetch retry only if this one has made progress. So a stale plan or one failed
// GET does not make every partition read alone, and a lasting fault is reported.
func (ps *prefetches) retire(p *prefetch, retry bool) {
	ps.remove(p)
	if !retry || !p.served {
		ps.byKey[p.key] = &prefetch{prefetchState: prefetchState{key: p.key, alone: true}, used: time.Now()}
	}
}
