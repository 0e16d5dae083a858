package feed

import (
	"encoding/binary"
	"iter"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/segment"
)

// Sink receives a follower's rows in one protocol's encoding. An error from a method ends the follow.
type Sink interface {
	// Format has a constant name. Each result is used by one goroutine, so its Append may keep state.
	Format() Format
	// Start is called once, before the methods below. It must not send anything, because the
	// follow can still be refused.
	Start(chainread.Start)
	// Row buffers one row. It may send the buffer.
	Row(row *chainread.Row) error
	// Shared sends rows that are already encoded.
	Shared(rows Encoded) error
	// Flush sends what is buffered. The first call also tells the client that the follow was accepted.
	Flush() error
	// Heartbeat shows an idle client that the server is alive.
	Heartbeat() error
}

// Format encodes rows. Followers whose formats have the same name share encoded rows.
type Format struct {
	Name   string
	Append func(buf []byte, row *chainread.Row) []byte
}

// Encoded are consecutive rows in a sink's format. Other followers use the same bytes.
type Encoded struct {
	page *page
	rows []pageRow
}

// Bytes returns all the rows.
func (e Encoded) Bytes() []byte { return e.page.data[e.rows[0].start:e.rows[len(e.rows)-1].end] }

// All yields each row with its token.
func (e Encoded) All(yield func(segment.Token, []byte) bool) {
	for _, row := range e.rows {
		if !yield(e.page.token(row.seq), e.page.data[row.start:row.end]) {
			return
		}
	}
}

// Rows yields what a follow sends to its sink.
func Rows(follow func(Sink) error, started func(chainread.Start)) iter.Seq2[chainread.Row, error] {
	return func(yield func(chainread.Row, error) bool) {
		out := &yieldSink{yield: yield, started: started}
		if err := follow(out); err != nil && !out.done {
			yield(chainread.Row{}, err)
		}
	}
}

// yieldSink passes rows to an iterator's caller.
type yieldSink struct {
	yield   func(chainread.Row, error) bool
	started func(chainread.Start)
	done    bool
}

// plainFormat stores the length of the transaction ID, the ID and the payload. A page has the other fields.
func plainFormat() Format {
	return Format{Name: "rows", Append: func(buf []byte, row *chainread.Row) []byte {
		return append(append(binary.AppendUvarint(buf, uint64(len(row.Txn))), row.Txn...), row.Payload...)
	}}
}

func (*yieldSink) Format() Format            { return plainFormat() }
func (y *yieldSink) Start(s chainread.Start) { y.started(s) }
func (*yieldSink) Flush() error              { return nil }
func (*yieldSink) Heartbeat() error          { return nil }

func (y *yieldSink) Row(row *chainread.Row) error {
	if y.done = !y.yield(*row, nil); y.done {
		return errLimit
	}
	return nil
}

func (y *yieldSink) Shared(e Encoded) error { return e.eachPlainRow(y.Row) }

// eachPlainRow decodes rows in plainFormat, until f fails.
func (e Encoded) eachPlainRow(f func(*chainread.Row) error) error {
	var row chainread.Row
	for _, r := range e.rows {
		data := e.page.data[r.start:r.end]
		txnBytes, n := binary.Uvarint(data)
		stored := segment.Row{Seq: r.seq, Time: r.time, Txn: data[n:][:txnBytes], Payload: data[n:][txnBytes:]}
		row = chainread.Row{ShardRow: coldload.ShardRow{Stream: r.stream, Epoch: e.page.chain.Epoch, Row: stored}, Term: e.page.term}
		if err := f(&row); err != nil {
			return err
		}
	}
	return nil
}
