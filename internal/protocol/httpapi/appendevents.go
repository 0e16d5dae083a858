package httpapi

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/protocol/rowformat"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/segment"
)

// bodyParser splits the body of a multi-stream request into appends, and counts their memory in held.
type bodyParser func(body []byte, held *room) (parsedAppends, error)

// eventParser is for JSON events that name their stream in ?key_field=.
func eventParser(r *http.Request, q url.Values) (bodyParser, error) {
	d, err := decoderOf(r, q)
	switch d.KeyField = q.Get("key_field"); {
	case err != nil:
		return nil, err
	case d.KeyField == "":
		return nil, fmt.Errorf("%w: key_field is empty; name the field that holds each event's stream", broker.ErrInvalid)
	case d.Format == rowformat.Raw:
		return nil, fmt.Errorf("%w: key_field cannot be used with format=raw; append to one stream", broker.ErrInvalid)
	case d.Detect && d.Format == rowformat.Envelope:
		d.Format = rowformat.JSON // an event is stored whole, even if it has a payload field
	}
	if err := rowformat.CheckPath(d.KeyField); err != nil {
		return nil, fmt.Errorf("%w: key_field: %w", broker.ErrInvalid, err)
	}
	return func(body []byte, held *room) (parsedAppends, error) { return groupEvents(&d, body, held) }, nil
}

// groupEvents returns one append per stream, in the order of their first events.
func groupEvents(d *rowformat.Decoder, body []byte, held *room) (parsedAppends, error) {
	var appends []broker.Append
	index := map[string]int{}
	_, err := rowsOf(d, body, held, func(row *segment.Row) error {
		i, known := index[string(d.Key)]
		if !known {
			name := string(d.Key)
			if err := segment.CheckStream(name); err != nil {
				return fmt.Errorf("field %q: %w", d.KeyField, err)
			}
			if i = len(appends); i == maxAppends {
				return errTooManyStreams
			}
			index[name], appends = i, append(appends, broker.Append{Stream: name})
		}
		appends[i].Rows = append(appends[i].Rows, *row)
		return nil
	})
	if err != nil {
		return parsedAppends{}, err
	}
	return parsedAppends{appends, d.AssumedUTC}, held.grow(held.held + int64(len(appends))*broker.AppendOverhead)
}

// failEvents responds with one stream's error, because shippers take every 2xx status for an
// acknowledgement. It prefers an error that makes them retry.
func failEvents(w http.ResponseWriter, appends []broker.Append, problems []*problem) {
	var p problem
	failed := 0
	for i, failure := range problems {
		if failure == nil {
			continue
		}
		if failed++; failure.Status > p.Status {
			p = *failure
			p.Stream = appends[i].Stream // the sender has no list of streams
		}
	}
	p.NotApplied = p.NotApplied && len(appends) == 1
	p.Detail = fmt.Sprintf("%d of %s failed, and the events of the others are stored; a retry with the same %s does not repeat them. Stream %q: %s",
		failed, printable.Count(len(appends), "stream"), idempotencyHeader, p.Stream, p.Detail)
	if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusInsufficientStorage {
		w.Header().Set("Retry-After", "1")
	}
	writeProblem(w, p)
}
