package strandline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/streams/producerpool"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

type (
	// Record is a row to append: a Payload, and optionally a Time in Unix nanoseconds and a Txn.
	Record = segment.Row
	// Row is a stored Record with its Stream and Position.
	Row = client.Row
	// KafkaRecord is Row.Kafka: the Offset, Key and Headers of a topic's record, and whether it is a Tombstone.
	KafkaRecord = segment.KafkaRecord
	// AppendOptions set the acknowledgement mode and idempotency key of an append.
	AppendOptions = client.AppendOptions
	// ReadOptions select rows. The zero value reads a whole stream.
	ReadOptions = client.ReadOptions
	// FieldFilter selects rows by their fields, in ReadOptions.Where.
	FieldFilter = client.FieldFilter
	// ConsumeOptions name a cursor and limit what Client().Consume reads.
	ConsumeOptions = client.ConsumeOptions
	// PrefixConsumeOptions do the same for Client().ConsumePrefix.
	PrefixConsumeOptions = client.PrefixConsumeOptions
	// RetentionRule keeps the streams with a Prefix for an Age such as "7d", or until they have been Idle that long.
	RetentionRule = client.RetentionRule
	// DeleteOptions make Client().DeletePrefix a dry run or a purge.
	DeleteOptions = client.DeleteOptions
	// ListOptions make Client().ListStreams omit deleted and emptied streams, or add details.
	ListOptions = client.ListOptions
)

// Match errors with errors.Is. Package client lists the less common ones.
var (
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("the DB is closed")
	// ErrReadOnly is returned for any change to a read-only DB.
	ErrReadOnly = errors.New("the DB was opened with Options.ReadOnly")
	// ErrNoStream means that the stream does not exist.
	ErrNoStream = client.ErrNoStream
	// ErrTrimmed means that the requested rows were deleted.
	ErrTrimmed = client.ErrTrimmed
	// ErrCondition means that the stream does not end at AppendOptions.IfLast.
	ErrCondition = client.ErrCondition
)

// Append stores one row per payload, up to 16 MiB in all, and returns once they are durable on
// the local disk. They reach the bucket within about 10 seconds, or on Flush. During a reshard
// or under backpressure it waits until ctx ends.
func (db *DB) Append(ctx context.Context, stream string, payloads ...[]byte) (client.Appended, error) {
	rows := make([]Record, len(payloads))
	for i, payload := range payloads {
		rows[i].Payload = payload
	}
	return db.append(ctx, stream, rows, &AppendOptions{})
}

// AppendRows is Append with times, transaction IDs and options. With Ack "shared" it returns
// once the rows are in the bucket, and with "mirrored" once they are in the catalog or the bucket.
func (db *DB) AppendRows(ctx context.Context, stream string, rows []Record, o AppendOptions) (client.Appended, error) {
	return db.append(ctx, stream, slices.Clone(rows), &o)
}

// append may change the times in rows.
func (db *DB) append(ctx context.Context, stream string, rows []Record, o *AppendOptions) (client.Appended, error) {
	op := operation{name: "append to", stream: stream, changes: true, atMostOnce: o.AtMostOnce}
	if len(rows) == 0 {
		return client.Appended{}, op.failed(fmt.Errorf("%w: no rows", client.ErrConfig), false)
	}
	if err := cmp.Or(o.Validate(), segment.CheckStream(stream)); err != nil {
		return client.Appended{}, op.failed(err, false)
	}
	for i := range rows {
		if rows[i].Time == 0 && !o.ExactTimes {
			rows[i].Time = localtier.NoTime
		}
	}
	a := broker.Append{
		Stream: stream, Rows: rows, Ack: localtier.Ack(o.Ack), Key: o.Key, IfLast: o.IfLast,
		Producer: localtier.Producer{ID: o.Producer, Sequence: o.Sequence},
	}
	a.Unique = o.Key == "" && o.Producer == "" && !o.AtMostOnce
	var res localtier.Result
	var borrowed pooledProducer
	reportRepeat := o.ReportRepeat
	if err := db.call(ctx, op, func(ctx context.Context, s *broker.Session) (err error) {
		if a.Unique {
			res, err = db.appendPooled(ctx, s, a, &borrowed)
		} else {
			res, err = s.Append(ctx, a)
		}
		if err != nil && !broker.Rejected(err) {
			reportRepeat = false // this attempt may have stored the rows
		}
		return err
	}); err != nil {
		return client.Appended{}, err
	}
	first := res.Token(res.First).String()
	last := first
	if res.Last != res.First {
		last = res.Token(res.Last).String()
	}
	return client.Appended{
		Stream: stream, Epoch: res.Epoch, Shard: res.Shard, Term: res.Term, First: res.First, Last: res.Last, Rows: len(rows),
		FirstToken: first, LastToken: last, Repeated: res.Repeated && reportRepeat,
	}, nil
}

// Rows yields a stream's rows in order, each once, or ends with an error. The caller may keep
// them. They include every row that was acknowledged before the call. If another process has local
// rows and cannot be asked, the error is client.ErrIncomplete; ReadOptions.Published omits those rows.
//
// Adjacent recent rows share an allocation. To keep only a few of many, keep their Clone.
func (db *DB) Rows(ctx context.Context, stream string, o ReadOptions) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		op, err := operation{name: "read", stream: stream}, cmp.Or(o.Validate(), db.index.checkRead(stream, o.Follow || o.Owner))
		if stream == "" {
			err = fmt.Errorf("%w: a stream name is required", client.ErrConfig)
		}
		if err != nil {
			yield(Row{}, op.failed(err, false))
			return
		}
		where := cmp.Or(o.Where, &FieldFilter{})
		filter, err := rowformat.NewFilter(rowformat.FilterOptions{Contains: o.Contains, Severity: o.Severity, Where: where.Values, All: where.All, Any: where.Any})
		if err != nil {
			yield(Row{}, op.failed(fmt.Errorf("%w: %w", client.ErrInvalid, err), false))
			return
		}
		r := &reading{db: db, stream: stream, options: o, filter: filter, yield: yield}
		if err = db.call(ctx, op, r.attempt); errors.Is(err, client.ErrUnpublished) {
			err = incompleteError{err}
		}
		if err != nil && !r.done {
			yield(Row{}, r.explainOutdated(err))
		}
	}
}

// Trim permanently deletes a stream's rows before a position, as Row.Position or an append gives it.
func (db *DB) Trim(ctx context.Context, stream, before string) error {
	if before == "" {
		return fmt.Errorf("trim %q: %w: the position is empty; pass the Row.Position of the first row to keep", stream, client.ErrInvalid)
	}
	return db.call(ctx, operation{name: "trim", stream: stream, changes: true}, func(ctx context.Context, s *broker.Session) error {
		below, err := broker.ParsePosition("before", before, s.Epoch())
		if err == nil {
			_, err = s.Trim(ctx, stream, below, broker.DeleteOptions{})
		}
		return err
	})
}

// Flush returns once every acknowledged row is in the bucket and visible to other processes.
func (db *DB) Flush(ctx context.Context) error {
	return db.call(ctx, operation{name: "flush", changes: true}, func(ctx context.Context, s *broker.Session) error {
		_, err := s.Flush(ctx, broker.FlushScope{})
		return err
	})
}

// Client returns a client that calls this DB in memory, valid until Close. It has the other jobs:
//
//   - bulk loads: NewAppender and NewMultiAppender, whose Send does not wait for each acknowledgement
//   - cursors: Consume, Cursors, ResetCursor, RemoveCursor
//   - prefixes: PrefixRows, ConsumePrefix, ResetPrefixCursor, RemovePrefixCursor
//   - retention: SetRetention, PreviewRetention, RetentionRules, RemoveRetention
//   - deletion protection: SetProtection, ProtectedPrefixes
//   - listing and deleting: DescribeStreams, TrimBefore, Delete, Purge, DeletePrefix
//   - diagnosis: Status, Shards, Events, Explain
func (db *DB) Client() *client.Client { return db.client }

// pooledProducer is the producer of all attempts of one append. It is zero before the first.
type pooledProducer struct {
	producerpool.Producer[struct{}]
	resumed bool // its name has become longer, so it is not reused
}

// appendPooled makes one attempt at an append that has neither a producer nor a key. It needs a
// producer, because the lease may expire during the fsync, or the shard may be fenced before the rows
// are published. After a reshard, the new shard looks p up in the chain that it was taken for.
func (db *DB) appendPooled(ctx context.Context, s *broker.Session, a broker.Append, p *pooledProducer) (localtier.Result, error) {
	if p.Name == "" {
		p.Producer = db.producers.Take(s.ChainOf(a.Stream))
	}
	a.Producer = localtier.Producer{ID: p.Name, Sequence: p.Sequence}
	res, err := s.Append(ctx, a)
	if gap, ok := errors.AsType[*localtier.SequenceError](err); ok && !gap.Taken() {
		p.Resume()
		p.resumed = true
		a.Producer = localtier.Producer{ID: p.Name, Sequence: p.Sequence}
		res, err = s.Append(ctx, a)
	}
	if err != nil {
		return res, err
	}
	if !p.resumed {
		db.producers.Put(p.Producer, segment.Chain{Epoch: res.Epoch, Shard: res.Shard})
	}
	return res, nil
}

// Erase permanently deletes the matching rows that were acknowledged before the call; see
// [client.Client.Erase]. Their bytes leave the bucket only while an auditor runs.
func (db *DB) Erase(ctx context.Context, r client.EraseRequest) (client.Erased, error) {
	if err := db.admit(true); err != nil {
		return client.Erased{}, operation{name: "erase"}.failed(err, false)
	}
	db.requests.Done() // the client's request counts itself
	return db.client.Erase(ctx, r)
}

// Receipts lists the receipts of erasures and purges, newest first.
func (db *DB) Receipts(ctx context.Context, o client.ReceiptOptions) iter.Seq2[client.Receipt, error] {
	return db.client.Receipts(ctx, o)
}

// FindReceipts returns the receipt with an ID, or else all with that reference, newest first. If
// there is none, the result is empty.
func (db *DB) FindReceipts(ctx context.Context, idOrReference string) ([]client.Receipt, error) {
	return db.client.FindReceipts(ctx, idOrReference)
}
