package localtier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// sharedWrite takes appends of one frame each through the steps of the appendPipeline, and does the
// steps that concern the whole shard once. It runs between beginAppend and endAppend.
type sharedWrite struct {
	pipeline *appendPipeline
	ack      Ack
	now      int64 // for rows without a time
	members  []writeMember
	bytes    int64
	rows     int

	request string          // the name of the members' Request, if they have one
	repeats []*StreamAppend // that an earlier attempt of it has stored
}

// writeMember is one append of a sharedWrite.
type writeMember struct {
	request
	of     *StreamAppend
	size   int64
	first  segment.Seq
	ticket wal.Ticket // zero until it is queued
}

func (m *writeMember) last() segment.Seq { return m.first + segment.Seq(len(m.rows)) - 1 }

var sharedWrites sync.Pool

func newSharedWrite(p *appendPipeline, ack Ack, appends int) *sharedWrite {
	w, ok := sharedWrites.Get().(*sharedWrite)
	if !ok {
		w = new(sharedWrite)
	}
	w.pipeline, w.ack, w.now, w.members = p, ack, p.Now().UnixNano(), slices.Grow(w.members, appends)
	return w
}

func (w *sharedWrite) release() {
	clear(w.members)
	*w = sharedWrite{members: w.members[:0]}
	sharedWrites.Put(w)
}

// add reports whether the append can share the write.
func (w *sharedWrite) add(ctx context.Context, a *StreamAppend) bool {
	n := len(w.members)
	w.members = append(w.members, writeMember{})
	m := &w.members[n]
	m.AppendOptions, m.stream, m.rows, m.of = a.Options, a.Stream, a.Rows, a
	m.Ack = w.ack
	if !w.prepare(ctx, m) {
		w.members = slices.Delete(w.members, n, n+1)
		return false
	}
	w.bytes, w.rows = w.bytes+m.size, w.rows+len(m.rows)
	return true
}

// prepare classifies and measures a member. It reports false if the append must wait or may be refused.
func (w *sharedWrite) prepare(ctx context.Context, m *writeMember) bool {
	var one [1][]segment.Row
	frames, size, err := cutFrames(one[:0], m.stream, m.rows)
	if err != nil {
		return false
	}
	if m.needsOneFrame() {
		size += producerBytes
	}
	if fits := len(m.rows) > 0 && fitsOneFrame(frames, size) && size <= w.pipeline.admission.maxQueued(); !fits {
		return false
	}
	mustWait := m.IfLast != "" || w.pipeline.overdue.holds(&m.request)
	if mustWait || !w.ordinaryStream(ctx, &m.request) || !w.ordinaryProducer(&m.request) {
		return false
	}
	m.size = size
	m.stamp(w.now)
	m.sumRows()
	return true
}

// ordinaryStream rules out partitions and rows with their attributes, which can need the catalog.
func (w *sharedWrite) ordinaryStream(ctx context.Context, q *request) bool {
	if w.pipeline.partitions.MayQuery(q.stream, q.rows) {
		return false
	}
	return w.pipeline.classify(ctx, q) == nil && q.partition == nil
}

// ordinaryProducer reports whether this chain's producer table alone decides if q is new.
func (w *sharedWrite) ordinaryProducer(q *request) bool {
	if q.Producer.ID == "" {
		return true
	}
	if salvage.IsProducer(q.Producer.ID) || w.pipeline.retries.window.Ready(q.Producer.ID) != nil || !w.ordinaryEntry(q) {
		return false
	}
	if _, salvaged := w.pipeline.salvage.AliasFor(&q.salvage, q.attempt()); salvaged {
		return false
	}
	ancestor, _ := w.pipeline.retries.ancestorToCheck(q)
	return ancestor == nil
}

// ordinaryEntry leaves the window's limit to answerRetries if there is a request, since that may be a retry.
func (w *sharedWrite) ordinaryEntry(q *request) bool {
	if w.request == "" {
		return w.pipeline.retries.window.Admit(q.stream, q.Producer.ID) == nil
	}
	hasOwnEntry := w.pipeline.retries.knows(q.Producer.ID)
	return !hasOwnEntry
}

// describe returns the write's trace step.
func (w *sharedWrite) describe() Traced {
	t := Traced{Step: TraceAppend, Rows: w.rows}
	if len(w.members) == 1 {
		t.Stream = w.members[0].stream
	}
	return t
}

// enqueue takes the members through the steps from deduplicate to enqueue. It removes and returns those
// that the shard did not accept.
func (w *sharedWrite) enqueue(ctx context.Context) []*StreamAppend {
	for {
		w.answerRetries(ctx)
		// After any other error, the members find out by themselves why they were refused.
		if err := w.tryEnqueue(ctx); !errors.Is(err, errRecheck) {
			return w.removeRefused(ctx)
		}
	}
}

func (w *sharedWrite) removeRefused(ctx context.Context) (refused []*StreamAppend) {
	for i := range w.members {
		if m := &w.members[i]; m.ticket == (wal.Ticket{}) {
			m.unstamp()
			refused = append(refused, m.of)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	w.members = slices.DeleteFunc(w.members, func(m writeMember) bool { return m.ticket == wal.Ticket{} })
	if n := len(w.members); n > 0 {
		// The others may have filled the log's queue. acknowledge reports their error.
		_, _ = w.members[n-1].ticket.Wait(ctx)
	}
	return refused
}

// tryEnqueue queues nothing if it fails. errRecheck means that another attempt of the request has stored rows meanwhile.
func (w *sharedWrite) tryEnqueue(ctx context.Context) error {
	if len(w.members) == 0 {
		return nil
	}
	p := w.pipeline
	if err := p.admission.admitBytes(w.bytes); err != nil {
		return err
	}
	if err := p.lock(ctx); err != nil {
		return err
	}
	defer p.sequencer.unlock()
	if !p.retries.requestUnchanged(w.members[0].inRequest) {
		return errRecheck
	}
	p.WAL().Together(func() {
		for i := range w.members {
			m := &w.members[i]
			if queued, err := p.enqueueLocked(ctx, &m.request, [][]segment.Row{m.rows}, m.size); err == nil {
				m.first, m.ticket = queued.first, queued.ticket
			}
		}
	})
	return nil
}

var errNoneAcknowledged = errors.New("no append was acknowledged")

// acknowledge sets the members' results, calls endAppend, and returns one of the errors. Members in
// different segments have different writes, and only the later one may fail. The last write comes
// first, so that its upload or mirroring is requested at once.
func (w *sharedWrite) acknowledge(ctx context.Context, auto *autoShard) (failure error) {
	outcome := errNoneAcknowledged
	if len(w.repeats) > 0 {
		outcome = nil
	}
	for rest := w.members; len(rest) > 0; {
		last := &rest[len(rest)-1]
		from := 0
		for rest[from].ticket.Done() != last.ticket.Done() {
			from++
		}
		err := w.await(ctx, rest[from:])
		if err == nil {
			outcome = nil
		}
		if err == nil && !last.pending() {
			w.pipeline.overdue.finished(w.ack, last.last())
		}
		for i := from; i < len(rest); i++ {
			rest[i].of.Err = err
		}
		rest = rest[:from]
	}
	outcome = auto.endAppend(ctx, w.ack, outcome)
	if outcome != nil {
		for _, a := range w.repeats {
			a.Result, a.Err, failure = Result{}, outcome, outcome
		}
	}
	for i := range w.members {
		m := &w.members[i]
		m.of.Err = cmp.Or(m.of.Err, outcome)
		if m.of.Err != nil {
			m.unstamp()
			failure = m.of.Err
			continue
		}
		m.of.Result = resultIn(w.pipeline.Env, m.first, m.last())
		m.of.Result.Pending = m.pending()
	}
	return failure
}

// await returns once the members of one write are as durable as they asked.
func (w *sharedWrite) await(ctx context.Context, members []writeMember) error {
	first, last := members[0].first, &members[len(members)-1]
	rows := int(last.last() - first + 1)
	end, err := w.pipeline.durability.awaitCommit(ctx, last.ticket, first, last.last())
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(members, func(m writeMember) bool { return !m.pending() }) {
		return nil
	}
	w.pipeline.durability.noteCaller(w.ack, end.Segment, rows)
	if w.ack == AckMirrored {
		return w.pipeline.mirror.WaitAll(ctx, end.Segment, last.last(), int64(len(members)))
	}
	return w.pipeline.durability.acknowledge(ctx, end, last.last(), w.ack)
}
