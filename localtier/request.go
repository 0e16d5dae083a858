package localtier

import (
	"context"
	"fmt"
	"math"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/segment"
)

// NoTime marks a row that gets the writer's time when AppendOptions.ExactTimes is set.
const NoTime = math.MinInt64

// Producer is an idempotent producer's name, and its sequence for this append. The sequence rises
// by one with each append to the same shard. The zero value is none.
type Producer struct {
	ID       string
	Sequence uint64
}

// follows reports whether p is the append after last. Salvage skips the sequences of deleted rows.
func (p Producer) follows(last uint64) bool {
	return p.Sequence == last+1 || p.Sequence > last && salvage.IsProducer(p.ID)
}

// AppendOptions are the options of Writer.AppendWith.
type AppendOptions struct {
	Ack Ack
	// Producer makes the append idempotent, as described at AppendWith.
	Producer Producer
	// Keyed declares that Producer is derived from a digest of the request, so that equal
	// producers and sequences imply equal rows. The writer stores no digest of its own.
	Keyed bool
	// Request identifies the request of a Keyed append whose Producer makes no other. Its appends to one
	// shard in AppendMany take one entry of the producer window. Every attempt must have the same Request.
	Request string
	// ExactTimes stores a Time of 0 as 1970-01-01T00:00:00Z. Only rows with NoTime get
	// the writer's time.
	ExactTimes bool
	// IfLast appends only if the stream's last row is at this position: a token, EPOCH.SEQ, a
	// seq, or "none" for an empty stream. Erased rows do not count. Otherwise the error is a *ConditionError. The rows
	// must fit one frame. With a Producer, a retry returns the original result.
	IfLast string
	// ReportRepeat sets Result.Repeated. Without it, a retry's result equals the original.
	ReportRepeat bool
	// MayRepeat means that the sender may time out and send the rows again. Without a Producer, the append
	// then fails with ErrOverdue, and stores nothing, while the shard's acknowledgements are overdue.
	MayRepeat bool
	// ConfirmLater returns once the rows are on this disk. If Ack asks for more, the Result is Pending.
	// It needs a Producer that began with sequence 1, and excludes IfLast.
	ConfirmLater bool
}

// AppendWith is the general form of Append.
//
// A producer may retry after a lost response. A retry of its last sequence returns the original result,
// under the current term, from whichever process owns the chain by then. If the original is still in
// flight, the retry waits for its outcome, and appends the rows if it failed. A retry has the same stream,
// payloads, transaction IDs and times. Rows that got the writer's time may be retried with that time or with none.
//
// The error is a *SequenceError for a sequence before the last one, for one that leaves a gap, and for the
// last one with different rows. A shard remembers the last append of its segment.MaxProducers most recently
// used producers, and of others within Config.ProducerWindow; a retry does not count as a use. A producer that
// it does not know, new or forgotten, may begin at any sequence. So the retry of a forgotten producer stores
// its rows twice. Producers survive restarts, takeovers and changes of epoch.
//
// All of a producer's rows must fit one frame (else ErrTooLarge), so that a retry after a
// crash finds all or none.
func (w *Writer) AppendWith(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (res Result, err error) {
	o.Ack, err = w.checkOptions(&o)
	if err != nil {
		return Result{}, err
	}
	s, err := w.beginAppend(ctx, stream, o.Ack)
	if err != nil {
		return Result{}, err
	}
	ctx, done := s.traced(ctx, Traced{Step: TraceAppend, Stream: stream, Rows: len(rows)})
	res, err = s.appends.run(ctx, &request{AppendOptions: o, stream: stream, rows: rows})
	err = s.auto.endAppend(ctx, o.Ack, err)
	done(err)
	return res, err
}

// checkOptions returns the acknowledgement level that the append gets.
func (w *Writer) checkOptions(o *AppendOptions) (Ack, error) {
	if o.Producer != (Producer{}) {
		if err := segment.CheckProducer(o.Producer.ID); err != nil {
			return "", fmt.Errorf("producer: %w", err)
		}
	}
	if o.ConfirmLater && (o.Producer.ID == "" || o.IfLast != "") {
		return "", fmt.Errorf("%w: an append that is confirmed later needs a producer and a sequence, and cannot have a condition", ErrInvalid)
	}
	if err := checkRequestNames(o); err != nil {
		return "", err
	}
	ack := w.EffectiveAck(o.Ack)
	if !ack.known() {
		return "", fmt.Errorf("%w: acknowledgement %q: use local, mirrored or shared", ErrInvalid, ack)
	}
	return ack, nil
}

// request is one append on its way through the appendPipeline. Most stay on their caller's stack, so
// no step may keep a pointer to it, or pass one through an interface.
type request struct {
	AppendOptions
	stream string
	rows   []segment.Row

	// What the steps have found out.
	partition *partitions.Append // nil unless the stream is a partition of a topic
	salvage   salvage.Check
	inRequest *requestState   // nil unless the append was not found in its Request
	tip       *condition.Tip  // nil without a condition
	paused    <-chan struct{} // see errPaused
	awaited   bool            // see wal.AppendOptions.Awaited

	// For producers only: which rows stamp changed, and the time it gave them.
	leading  int    // rows at the start, which usually are all or none
	stamped  []bool // any others
	assigned int64

	sum uint64 // see sumRows
}

// attempt describes an append with a producer to those who search for its original.
func (q *request) attempt() producers.Attempt {
	return producers.Attempt{
		Stream: q.stream, Rows: q.rows, Producer: q.Producer.ID, Sequence: q.Producer.Sequence,
		Keyed: q.Keyed, NoTime: q.noTime(), Partition: q.partition,
	}
}

// needsOneFrame reports whether a retry after a crash must find all of the rows or none.
func (q *request) needsOneFrame() bool { return q.Producer.ID != "" || q.partition.Produced() }

func (q *request) needsSum() bool { return q.Producer.ID != "" && !q.Keyed && !q.partition.Produced() }

// sumRows hashes the stamped rows for their digest, so that the append lock need not be held for that.
func (q *request) sumRows() {
	if q.needsSum() {
		q.sum = segment.SumRows(q.stream, q.rows)
	}
}

// noTime is the Time of rows that have none.
func (q *request) noTime() int64 {
	if q.ExactTimes {
		return NoTime
	}
	return 0
}

// stamp sets the time of the rows that have none.
func (q *request) stamp(now int64) {
	none := q.noTime()
	for i := range q.rows {
		if q.rows[i].Time != none {
			continue
		}
		q.rows[i].Time = now
		if q.Producer.ID == "" {
			continue
		}
		q.assigned = now
		if i == q.leading {
			q.leading++
			continue
		}
		if q.stamped == nil {
			q.stamped = make([]bool, len(q.rows))
		}
		q.stamped[i] = true
	}
}

// unstamp undoes stamp, so that the same slice is the same request when it is retried.
func (q *request) unstamp() {
	for i, stamped := range q.stamped {
		if stamped {
			q.rows[i].Time = q.noTime()
		}
	}
	for i := range q.leading {
		q.rows[i].Time = q.noTime()
	}
	q.leading, q.stamped, q.assigned = 0, nil, 0
}

// matches reports whether the request would have stored the rows that d describes.
func (q *request) matches(d segment.RowsDigest) bool {
	q.stamp(d.Assigned)
	defer q.unstamp()
	anyStamped := q.leading > 0 || q.stamped != nil
	if anyStamped && d.Assigned == 0 {
		return false // every original row had an explicit time
	}
	return segment.SumRows(q.stream, q.rows) == d.Sum
}

// checkRequestNames validates the names of an append that may belong to a request.
func checkRequestNames(o *AppendOptions) error {
	if namespace.RequestOf(o.Producer.ID) != "" {
		return fmt.Errorf("%w: the producer name %q is reserved; use another", ErrInvalid, o.Producer.ID)
	}
	if o.Request == "" {
		return nil
	}
	if o.Producer.ID == "" || !o.Keyed || len(o.Producer.ID)+namespace.RequestLength > segment.MaxProducerName {
		return fmt.Errorf("%w: an append of a request needs a keyed producer whose name has at most %d bytes",
			ErrInvalid, segment.MaxProducerName-namespace.RequestLength)
	}
	return nil
}

// requestName returns the name of the append's request in its producer's namespace, or "".
func (o *AppendOptions) requestName() string {
	if o.Request == "" {
		return ""
	}
	own, _ := namespace.Split(o.Producer.ID)
	return namespace.Request(own, o.Request)
}
