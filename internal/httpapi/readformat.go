package httpapi

import (
	"fmt"
	"iter"
	"net/http"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
)

// sendRows writes a read's rows in the requested format.
func (s *server) sendRows(w http.ResponseWriter, r *http.Request, session *broker.Session, b *bounds, rows iter.Seq2[broker.Row, error]) {
	format := b.format
	if format == rowformat.Envelope {
		s.streamWithin(w, r, session, b, rows)
		return
	}
	kind := "application/jsonl" // responses of ndjsonType are always envelopes
	if format == rowformat.Raw || format == rowformat.Lines {
		kind = bytesType
	}
	if format == rowformat.Logs {
		kind = textType
	}
	w.Header().Set("Content-Type", kind)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	out := rowWriter{w: w, control: http.NewResponseController(w)}
	defer out.borrowBuffer()()
	out.sendProgress(b)
	for row, err := range rows {
		if err == nil {
			out.buf, err = s.appendPayload(out.buf, &row.ShardRow, b)
		}
		switch {
		case err != nil && out.bulk:
			// An error line would look like a payload, so the client gets a broken response instead.
			s.log(w, r, problemOf(err), err)
			panic(http.ErrAbortHandler)
		case err != nil:
			s.fail(w, r, err)
			return
		}
		if out.full() != nil {
			return
		}
	}
	stopped, omitted := markOpenTransaction(w, session), markOmissions(w, b.filter)
	out.finish(r, stopped || omitted)
}

func (s *server) appendPayload(buf []byte, row *coldload.ShardRow, b *bounds) ([]byte, error) {
	format := b.format
	if format == rowformat.Logs {
		return rowformat.LogLines{Streams: b.manyStreams}.Append(buf, row.Stream, &row.Row), nil
	}
	text, err := format.Render(row.Payload, s.ConvertOTLP)
	if err != nil {
		return buf, fmt.Errorf("%w: row %d.%d of %q: %w; use another format", broker.ErrInvalid, row.Epoch, row.Seq, row.Stream, err)
	}
	if buf = append(buf, text...); format != rowformat.Raw {
		buf = append(buf, '\n')
	}
	return buf, nil
}
