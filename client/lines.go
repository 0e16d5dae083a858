package client

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/strandline/strandline/internal/base/rowline"
	"github.com/strandline/strandline/segment"
)

// The headers of a read: the chain's term that its owner knows rows in.
const (
	termHeader  = "Strandline-Term"
	epochHeader = "Strandline-Epoch"
)

// A server that echoes endMarkerHeader finishes each complete NDJSON body with endLine.
const (
	endMarkerHeader = "Strandline-End-Marker"
	endLine         = `{"end":true}` + "\n"
)

// checkUnmarkedEnd returns ErrCut if a body that ended without a marker should have had one.
func (a *answer) checkUnmarkedEnd() error {
	if a.status != http.StatusOK || a.header.Get(endMarkerHeader) == "" {
		return nil
	}
	return fmt.Errorf("%w: %s: the response has no end marker", ErrCut, a.server)
}

// maxLine bounds one line: a row of 16 MiB, each byte of it escaped sixfold.
const maxLine = 6*segment.MaxFrameBytes + 4096

// readRoom is read at once.
const readRoom = 64 << 10

var (
	// errEnd: the body ended, whole.
	errEnd = errors.New("end")
	// errAlive: a heartbeat.
	errAlive = errors.New("heartbeat")
	// errBatchEnd is the line after a batch of a prefix's rows, or after rows that a filter has omitted.
	errBatchEnd = errors.New("end of a batch")
)

// lines reads the NDJSON of one answer.
type lines struct {
	in     *bufio.Reader
	a      *answer
	epoch  segment.Epoch // with term: that of the answer's headers
	term   segment.Term
	long   []byte // a line that is longer than in's room
	guard  *time.Timer
	silent time.Duration
	open   bool // the end marker reported an open Kafka transaction

	noSeverity, uncertain omission

	batchEnd batchEnd // the last such line

	plain rowline.Parser
}

// newLines reads an answer. silence 0: it may take its time.
func newLines(a *answer, silence time.Duration) *lines {
	l := &lines{in: bufio.NewReaderSize(a.lines, readRoom), a: a, silent: silence}
	l.noSeverity.occurred = a.header.Get("Strandline-No-Severity") == "true"
	l.uncertain.occurred = a.header.Get("Strandline-Uncertain") == "true"
	e, err1 := strconv.ParseUint(a.header.Get(epochHeader), 10, 32)
	t, err2 := strconv.ParseUint(a.header.Get(termHeader), 10, 64)
	if err1 == nil && err2 == nil {
		l.epoch, l.term = segment.Epoch(e), segment.Term(t)
	}
	if silence > 0 {
		l.guard = time.AfterFunc(silence, a.cut)
	}
	return l
}

func (l *lines) stop() {
	if l.guard != nil {
		l.guard.Stop()
	}
}

// wireLine is a row, or the problem that ends a body.
type wireLine struct {
	Stream     string          `json:"stream"`
	Epoch      segment.Epoch   `json:"epoch"`
	Seq        segment.Seq     `json:"seq"`
	Time       time.Time       `json:"ts"`
	Offset     *int64          `json:"offset"`
	Txn        string          `json:"txn"`
	TxnB64     []byte          `json:"txn_base64"`
	Payload    *string         `json:"payload"`
	Base64     []byte          `json:"payload_base64"`
	Token      string          `json:"token"`
	Error      json.RawMessage `json:"error"`
	End        bool            `json:"end"`
	Open       bool            `json:"open_transaction"`
	NoSeverity bool            `json:"no_severity"`
	Uncertain  bool            `json:"uncertain"`
	wireKafka
	batchEnd
}

// batchEnd follows the rows of a prefix cursor's pull, and each batch of a prefix follow.
type batchEnd struct {
	Ack      string `json:"ack"`
	More     *bool  `json:"more"`
	Skipped  bool   `json:"skipped"`
	Position string `json:"position"`
}

// batch returns the rows before the next batchEnd, or the errors of next.
func (l *lines) batch() (rows []Row, _ error) {
	for {
		switch row, err := l.next(); {
		case err == nil:
			rows = append(rows, row)
		case errors.Is(err, errBatchEnd):
			return rows, nil
		case !errors.Is(err, errAlive):
			return nil, err
		}
	}
}

// next is the next row, errAlive, errEnd, a *Problem that the server ended the body with,
// ErrCut, or ErrAnswer.
func (l *lines) next() (Row, error) {
	text, err := l.line()
	if l.guard != nil {
		l.guard.Reset(l.silent)
	}
	switch {
	case err != nil:
		return Row{}, err
	case len(bytes.TrimSpace(text)) == 0:
		return Row{}, errAlive
	}
	if row, ok := l.plainRow(text); ok {
		return row, nil
	}
	return l.decode(text)
}

// plainRow is the fast path of decode.
func (l *lines) plainRow(text []byte) (r Row, ok bool) {
	p, ok := l.plain.Parse(text)
	if !ok {
		return r, false
	}
	r.Stream, r.Epoch, r.Seq, r.Time, r.Payload = p.Stream, segment.Epoch(p.Epoch), segment.Seq(p.Seq), p.Time, p.Payload
	r.Term = l.termOf(r.Epoch, p.Token)
	return r, true
}

// decode parses any line.
func (l *lines) decode(text []byte) (Row, error) {
	var w wireLine
	if err := json.Unmarshal(text, &w); err != nil {
		return Row{}, fmt.Errorf("%w: %s: invalid JSON line: %.100q", ErrAnswer, l.a.server, text)
	}
	l.noSeverity.occurred = l.noSeverity.occurred || w.NoSeverity
	l.uncertain.occurred = l.uncertain.occurred || w.Uncertain
	if w.End {
		l.open = w.Open
		_, _ = l.in.Peek(1) // reading the end of the body lets the connection be reused
		return Row{}, errEnd
	}
	if w.Error != nil {
		p := problemOf(l.a.server, 0, l.a.header, w.Error)
		p.Status = statusIn(w.Error)
		return Row{}, p
	}
	if w.More != nil || w.Position != "" {
		l.batchEnd = w.batchEnd
		return Row{}, errBatchEnd
	}
	row, err := l.row(&w)
	if err == nil && w.Offset != nil && l.a.txnOf != nil {
		row.Txn, err = l.a.txnOf(text)
	}
	return row, err
}

// statusIn is the status that a problem says of itself: the answer's own was 200 by then.
func statusIn(text []byte) int {
	var p struct{ Status int }
	_ = json.Unmarshal(text, &p) // 0 is what no status is
	return p.Status
}

func (l *lines) row(w *wireLine) (Row, error) {
	r := Row{Stream: w.Stream, Epoch: w.Epoch}
	r.Seq, r.Time, r.Txn, r.Payload = w.Seq, w.Time.UnixNano(), w.TxnB64, w.Base64
	if w.Txn != "" {
		r.Txn = []byte(w.Txn)
	}
	if w.Payload != nil {
		r.Payload = []byte(*w.Payload)
	}
	if w.Offset != nil {
		r.Kafka = w.record(*w.Offset, r.Time)
	}
	if w.Seq == 0 || w.Epoch == 0 {
		return r, fmt.Errorf("%w: %s: a row without a position", ErrAnswer, l.a.server)
	}
	r.Term = l.termOf(w.Epoch, w.Token)
	return r, nil
}

// termOf returns a row's term, or 0 if it is unknown.
func (l *lines) termOf(epoch segment.Epoch, token string) segment.Term {
	if token == "" {
		if epoch == l.epoch {
			return l.term
		}
		return 0
	}
	if tok, err := segment.ParseToken(token); err == nil {
		return tok.Term
	}
	return 0
}

// line is one line without its end. A body that ends within a line, or is cut, is ErrCut.
func (l *lines) line() ([]byte, error) {
	l.long = l.long[:0]
	for {
		part, err := l.in.ReadSlice('\n')
		switch {
		case err == nil && len(l.long) == 0:
			return part[:len(part)-1], nil
		case err == nil:
			return append(l.long, part[:len(part)-1]...), nil
		case errors.Is(err, bufio.ErrBufferFull) && len(l.long) < maxLine:
			l.long = append(l.long, part...)
		case errors.Is(err, bufio.ErrBufferFull):
			return nil, fmt.Errorf("%w: %s: a line of more than %d bytes", ErrAnswer, l.a.server, maxLine)
		case errors.Is(err, io.EOF) && len(part)+len(l.long) == 0:
			return nil, cmp.Or(l.a.checkUnmarkedEnd(), errEnd)
		default:
			return nil, fmt.Errorf("%w: %s: %w", ErrCut, l.a.server, err)
		}
	}
}
