package httpapi

import (
	"net/http"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
)

// Some proxies pass an interrupted response on as complete. A client that sends
// endMarkerHeader gets it back, and the body then ends with endLine or an error line. The request
// uses a header because older servers ignore unknown headers but refuse unknown parameters.
const (
	endMarkerHeader = "Strandline-End-Marker"
	endLine         = `{"end":true}` + "\n"
)

// endMarker is endLine with further members.
type endMarker struct {
	End        bool            `json:"end"`
	Open       bool            `json:"open_transaction,omitempty"`
	NoSeverity bool            `json:"no_severity,omitempty"`
	Uncertain  bool            `json:"uncertain,omitempty"`
	Searched   *searchProgress `json:"searched,omitempty"`
}

// These mark a read that stopped at an open Kafka transaction. Withholding completeHeader instead
// would make released clients fail, or look for another owner.
const (
	openTransactionHeader = "Strandline-Open-Transaction"
	openEndLine           = `{"end":true,"open_transaction":true}` + "\n"
)

// markOpenTransaction sets a trailer too, because the headers of a long response are already sent.
func markOpenTransaction(w http.ResponseWriter, session *broker.Session) (stopped bool) {
	if stopped = session.StoppedAtTransaction(); stopped {
		w.Header().Set(openTransactionHeader, "true")
		w.Header().Set(http.TrailerPrefix+openTransactionHeader, "true")
	}
	return stopped
}

// negotiateEndMarker reports whether the client requested the marker, and confirms it if so.
func negotiateEndMarker(w http.ResponseWriter, r *http.Request) bool {
	if wanted, err := strconv.ParseBool(r.Header.Get(endMarkerHeader)); err != nil || !wanted {
		return false
	}
	w.Header().Set(endMarkerHeader, "true")
	w.Header().Add("Vary", endMarkerHeader)
	return true
}

// serverBufferBytes is the size of net/http's write buffer, which has the header.
const serverBufferBytes = 4 << 10

// finish is end for a read. If nothing was written yet, the response needs no chunks. net/http still
// writes its own buffer and the rest separately, so the socket joins them, and the client wakes once.
func (o *rowWriter) finish(r *http.Request, hasTrailer bool) {
	if o.bulk || hasTrailer {
		_ = o.end() // the client may be gone
		return
	}
	if o.marked {
		o.buf = append(o.buf, endLine...)
	}
	o.w.Header().Set("Content-Length", strconv.Itoa(len(o.buf)))
	o.w.WriteHeader(http.StatusOK)
	s, known := r.Context().Value(socketKey{}).(socket)
	if !known || r.ProtoMajor != 1 || len(o.buf) < serverBufferBytes {
		_ = o.write() // likewise
		return
	}
	setCork(s.tcp, true)
	defer setCork(s.tcp, false)
	if o.write() == nil {
		_ = o.control.Flush() // likewise
	}
}

// end finishes a complete response.
func (o *rowWriter) end() error {
	if o.marked {
		o.buf = append(o.buf, endLine...)
	}
	return o.write()
}

// end finishes a follow that has reached its limit.
func (o *outlet) end() error {
	switch {
	case o.marked && o.events:
		o.buf = append(o.buf, "event: end\ndata: "+endLine+"\n"...)
	case o.marked:
		o.buf = append(o.buf, endLine...)
	}
	return o.Flush()
}
