package localtier

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// NoTime marks a row that gets the writer's time when AppendOptions.ExactTimes is set.
const NoTime = math.MinInt64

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
// A producer may ask again after a lost answer. Its last
// sequence again, on whatever process has the chain by then, is answered with the first
// result, under the present term; also while the first is still under way, whose
// outcome it then waits for; and if that was not to be, the rows are appended now. A
// retry has the same stream, payloads, transaction IDs and times. Rows that got the writer's
// time may be retried with that time or with none.
//
// *SequenceError: a sequence before the last one, whose result is forgotten, one with
// a gap before it, or the last one with different rows. A shard remembers the last append of its segment.MaxProducers most
// recently used producers, and of others within Config.ProducerWindow; a retry is no use. One that it does not know, new or
// forgotten, may begin anywhere: so may a retry whose producer was forgotten, and its
// rows are there twice. Producers survive restarts, takeovers and changes of epoch.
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
	q := request{AppendOptions: o, stream: stream, rows: rows}
	err = s.readSalvageRequest(&q)
	for again := err == nil; again; again = err != nil && (errors.Is(err, errNewPrefix) || errors.Is(err, partitions.ErrReclassify)) {
		switch err = s.classify(ctx, &q); {
		case err != nil:
		case o.Producer.ID == "":
			res, err = s.append(ctx, &q)
		default:
			q := q // a repeat begins with the original request
			res, err = s.appendAs(ctx, &q)
		}
	}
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

// request is one append.
type request struct {
	AppendOptions
	stream string
	rows   []segment.Row
	// awaited is wal.AppendOptions.Awaited.
	awaited bool
	tip     *streamTip      // nil without IfLast
	paused  <-chan struct{} // see errPaused

	partition *partitions.Append // nil unless the stream is a partition of a topic

	inRequest *requestState // nil unless the append was not found in its Request

	salvage stranded.SalvageRequest // zero unless salvage sent the rows
	// aliasesSeen is one more than aliases.added when the request looked for its alias, or 0.
	aliasesSeen uint64

	// For producers only: which rows stamp changed, and the time it gave them.
	leading  int    // rows at the start, which usually are all or none
	stamped  []bool // any others
	assigned int64

	sum uint64 // see sumRows
}

func (q *request) needsSum() bool { return q.Producer.ID != "" && !q.Keyed && !q.partition.Produced() }

// sumRows hashes the stamped rows for their digest, so that the number lock need not be held for that.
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
