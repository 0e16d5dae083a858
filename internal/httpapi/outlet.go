package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

const (
	// outletBytes are gathered before they are written.
	outletBytes = 32 << 10
	// firstBytes replaces outletBytes in a read, so that most responses are sent whole.
	firstBytes = 64 << 10
	// bulkBytes replaces firstBytes after the first write of a read, to save system calls.
	bulkBytes = 128 << 10
)

// readBuffers holds the buffers of finished reads, as *[]byte. Followers keep their own.
var readBuffers = sync.Pool{New: func() any { return new([]byte) }}

// rowWriter writes an answer of rows: what one client holds is bulkBytes and the row
// that does not fit any more, and a client that takes nothing for writeTime is gone.
type rowWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	buf     []byte
	gone    bool
	bulk    bool // full has written once
	marked  bool // the client requested an end marker
}

func newRowWriter(w http.ResponseWriter, r *http.Request) rowWriter {
	return rowWriter{w: w, control: http.NewResponseController(w), marked: negotiateEndMarker(w, r)}
}

// borrowBuffer gives o a pooled buffer until release is called.
func (o *rowWriter) borrowBuffer() (release func()) {
	pooled := readBuffers.Get().(*[]byte)
	o.buf = (*pooled)[:0]
	return func() {
		if !o.gone && cap(o.buf) <= 2*bulkBytes { // after a failed write, HTTP/2 may still read the bytes
			*pooled, o.buf = o.buf, nil
			readBuffers.Put(pooled)
		}
	}
}

// full writes once enough is gathered.
func (o *rowWriter) full() error {
	if len(o.buf) < firstBytes || o.bulk && len(o.buf) < bulkBytes {
		return nil
	}
	o.bulk = true
	return o.write()
}

func (o *rowWriter) write() error {
	if len(o.buf) == 0 {
		return nil
	}
	err := o.send(o.buf)
	keep := 4 * outletBytes
	if o.bulk {
		keep = 2 * bulkBytes
	}
	if o.buf = o.buf[:0]; cap(o.buf) > keep {
		o.buf = nil // one large row is no reason to keep as much
	}
	return err
}

func (o *rowWriter) send(b []byte) error {
	_ = o.control.SetWriteDeadline(time.Now().Add(writeTime)) // a test's recorder has none
	_, err := o.w.Write(b)
	o.gone = o.gone || err != nil
	return err
}

// errorLine is a body's last, if it could not be completed.
func errorLine(p problem) []byte {
	b, err := json.Marshal(map[string]problem{"error": p})
	if err != nil { // strings and numbers only
		panic(err)
	}
	return b
}

// outlet is where a follower's rows go: NDJSON, or server-sent events.
type outlet struct {
	rowWriter
	expose  func(stream string, row *segment.Row)
	decoder recordDecoder
	lines   lineEncoder
	events  bool
	begun   bool
	startID string // of the start event, if there is no position to resume at

	logs *rowformat.LogLines // set for format=logs, which has nothing but rows

	filter  *rowformat.Filter // may be nil
	omitted segment.Token     // the last omitted row, until the client has its position or a later one
	told    followedTo        // the last such line
}

// passed is broker.Filter.Passed. A plain response of NDJSON gets the position only with its next
// heartbeat, so that it is mostly rows.
func (o *outlet) passed(last segment.Token) {
	o.omitted = last
	mustWarn := o.filter.NoSeverity() && !o.told.NoSeverity || o.filter.Uncertain() && !o.told.Uncertain
	if o.marked || o.events || mustWarn {
		o.appendPosition()
	}
}

// appendPosition reports whether there was a position to tell the client.
func (o *outlet) appendPosition() bool {
	if o.omitted == (segment.Token{}) || o.logs != nil {
		return false
	}
	o.head()
	line := newFollowedTo(o.omitted.String(), o.filter)
	o.omitted, o.told = segment.Token{}, line
	if !o.events {
		o.buf = appendJSONLine(o.buf, line)
		return true
	}
	o.buf = append(o.buf, "id: "+line.Position+"\nevent: position\ndata: "...)
	o.buf = append(appendJSONLine(o.buf, line), '\n')
	return true
}

// Format implements feed.Sink. Server-sent events carry the same lines as NDJSON.
func (o *outlet) Format() feed.Format {
	if logs := o.logs; logs != nil {
		return feed.Format{Name: "logs", Append: func(buf []byte, row *broker.Row) []byte { return logs.Append(buf, row.Stream, &row.Row) }}
	}
	expose := o.expose // other followers may use the format after this one has ended
	var lines lineEncoder
	return feed.Format{Name: "ndjson", Append: func(buf []byte, row *broker.Row) []byte {
		return lines.appendFollowed(buf, row, expose)
	}}
}

// appendFollowed leaves the row unchanged, because it may be shared.
func (e *lineEncoder) appendFollowed(buf []byte, row *broker.Row, expose func(string, *segment.Row)) []byte {
	if !topic.Marked(row.Txn) {
		return e.addToken(e.append(buf, &row.ShardRow, ""), row.Token())
	}
	exposed := row.ShardRow
	expose(exposed.Stream, &exposed.Row)
	return e.addToken(e.append(buf, &exposed, ""), row.Token())
}

// Start implements feed.Sink.
func (o *outlet) Start(start broker.Start) {
	setOrigin(o.w, start.Origin)
	if start.Resume != nil {
		o.w.Header().Set(resumeHeader, resumeParameter(start.Resume))
	}
}

// head makes the header ready: it goes with what is pushed first.
func (o *outlet) head() {
	if o.begun {
		return
	}
	o.begun = true
	kind := ndjsonType
	if o.events {
		kind = eventsType
	}
	if o.logs != nil {
		kind = textType
	}
	h := o.w.Header()
	setOmissions(h, "", o.filter)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Type", kind)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // a proxy that gathers shows nothing for a long time
	o.w.WriteHeader(http.StatusOK)
	// An EventSource cannot read headers, and some implementations ignore an id without data.
	if start := cmp.Or(h.Get(resumeHeader), o.startID); o.events && start != "" {
		o.buf = append(o.buf, "id: "+start+"\nevent: start\ndata: {}\n\n"...)
	}
}

// Row implements feed.Sink.
func (o *outlet) Row(row *broker.Row) error {
	o.head()
	o.omitted = segment.Token{}
	if o.logs != nil {
		o.buf = o.logs.Append(o.buf, row.Stream, &row.Row)
	} else {
		o.appendEnvelope(row)
	}
	if len(o.buf) < outletBytes {
		return nil
	}
	return o.Flush()
}

func (o *outlet) appendEnvelope(row *broker.Row) {
	if o.events {
		o.beginEvent(row.Token().String())
	}
	start := len(o.buf)
	o.buf = o.lines.appendFollowed(o.buf, row, o.expose)
	o.buf = o.decoder.ofLine(o.buf[start:]).addTo(o.buf)
	if o.events {
		o.buf = append(o.buf, '\n')
	}
}

func (o *outlet) beginEvent(token string) {
	o.buf = append(o.buf, "id: "...)
	o.buf = append(o.buf, token...)
	o.buf = append(o.buf, "\nevent: row\ndata: "...)
}

// Shared implements feed.Sink. It writes the rows without a copy per follower.
func (o *outlet) Shared(rows feed.Encoded) error {
	o.head()
	if o.logs != nil || !o.events && o.decoder.schemas == nil {
		return o.writeShared(rows.Bytes())
	}
	for token, line := range rows.All {
		if o.events {
			o.beginEvent(token.String())
		}
		if decoded := o.decoder.ofLine(line); decoded != (decodedFields{}) {
			line = decoded.addTo(bytes.Clone(line))
		}
		if err := o.writeShared(line); err != nil {
			return err
		}
		if o.events {
			o.buf = append(o.buf, '\n')
		}
	}
	return nil
}

// writeShared writes what is buffered, then b.
func (o *outlet) writeShared(b []byte) error {
	if err := o.write(); err != nil {
		return err
	}
	return o.send(b)
}

// Flush implements feed.Sink.
func (o *outlet) Flush() error {
	o.head()
	if err := o.write(); err != nil {
		return err
	}
	_ = o.control.SetWriteDeadline(time.Now().Add(writeTime)) // a test's recorder has none
	err := o.control.Flush()
	o.gone = o.gone || err != nil
	return err
}

// Heartbeat implements feed.Sink.
func (o *outlet) Heartbeat() error {
	o.head()
	switch {
	case o.appendPosition(), o.logs != nil:
	case o.events:
		o.buf = append(o.buf, ": alive\n\n"...)
	default:
		o.buf = append(o.buf, '\n')
	}
	return o.Flush()
}

// fail ends the answer with why it goes on no more.
func (o *outlet) fail(p problem) {
	if o.logs != nil { // an error line would look like a row
		_ = o.Flush() // the client may be gone
		return
	}
	o.appendPosition()
	p.RequestID = requestID(o.w)
	if o.events {
		o.buf = append(o.buf, "event: error\ndata: "...)
	}
	o.buf = append(append(o.buf, errorLine(p)...), '\n')
	if o.events {
		o.buf = append(o.buf, '\n')
	}
	_ = o.Flush() // the client may be gone
}
