package httpapi

import (
	"fmt"
	"iter"
	"net/http"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/rowformat"
)

// sendRows writes a read's rows in the requested format.
func (s *server) sendRows(w http.ResponseWriter, r *http.Request, b *bounds, rows iter.Seq2[coldload.ShardRow, error]) {
	if b.limit == 0 {
		rows = func(func(coldload.ShardRow, error) bool) {}
	}
	if b.format == rowformat.Envelope {
		s.stream(w, r, b.limit, rowSeq{rows: rows})
		return
	}
	kind := "application/jsonl" // responses of ndjsonType are always envelopes
	if b.format == rowformat.Raw || b.format == rowformat.Lines {
		kind = bytesType
	}
	w.Header().Set("Content-Type", kind)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	out := rowWriter{w: w, control: http.NewResponseController(w)}
	started := false
	for row, err := range rows {
		if err == nil {
			out.buf, err = appendPayload(out.buf, &row, b.format)
		}
		switch {
		case err != nil && started:
			// An error line would look like a payload, so the client gets a broken response instead.
			s.log(w, r, problemOf(err), err)
			panic(http.ErrAbortHandler)
		case err != nil:
			s.fail(w, r, err)
			return
		}
		if started = started || len(out.buf) >= outletBytes; out.full() != nil {
			return
		}
	}
	_ = out.write() // the client may be gone
}

func appendPayload(buf []byte, row *coldload.ShardRow, format rowformat.Format) ([]byte, error) {
	text, err := format.Render(row.Payload)
	if err != nil {
		return buf, fmt.Errorf("%w: row %d.%d of %q: %w; use another format", errBadRequest, row.Epoch, row.Seq, row.Stream, err)
	}
	if buf = append(buf, text...); format != rowformat.Raw {
		buf = append(buf, '\n')
	}
	return buf, nil
}
