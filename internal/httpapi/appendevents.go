package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// bodyParser splits the body of a multi-stream request into appends, and counts their memory in held.
type bodyParser func(body []byte, held *room) (parsedAppends, error)

// eventParser is for JSON events that name their stream in ?key_field=.
func eventParser(r *http.Request, q url.Values, session *broker.Session) (bodyParser, error) {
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
	if d.DefaultKey, err = defaultStreamOf(q, session); err != nil {
		return nil, err
	}
	return func(body []byte, held *room) (parsedAppends, error) { return groupEvents(&d, body, held) }, nil
}

// defaultStreamOf returns the stream for events that name none, or "" if they fail the request.
func defaultStreamOf(q url.Values, session *broker.Session) (string, error) {
	strict, err := strconv.ParseBool(q.Get("strict"))
	switch {
	case err != nil && q.Has("strict"):
		return "", fmt.Errorf("%w: strict=%q: use true or false", broker.ErrInvalid, q.Get("strict"))
	case strict && q.Has("default_stream"):
		return "", fmt.Errorf("%w: use strict or default_stream, not both", broker.ErrInvalid)
	case strict:
		return "", nil
	}
	name := q.Get("default_stream")
	if !q.Has("default_stream") {
		rights, err := session.Rights(ScopeAppend)
		if err != nil {
			return "", err
		}
		if name = rowformat.DefaultStream; len(rights.Streams) > 0 && !rights.Streams.Has(name) {
			return rights.Streams[0] + name, nil // a team's events stay among its streams
		}
	}
	if err := segment.CheckStream(name); err != nil {
		return "", fmt.Errorf("default_stream: %w", err)
	}
	return name, nil
}

// eventStreamBytes is about what a stream of a request takes outside the writer, with its result.
const eventStreamBytes = 1 << 10

// groupEvents returns one append per stream, in the order of their first events.
func groupEvents(d *rowformat.Decoder, body []byte, held *room) (parsedAppends, error) {
	var appends []broker.Append
	var streamBytes int64
	index := map[string]int{}
	_, err := rowsOf(d, body, held, func(row *segment.Row) error {
		i, known := index[string(d.Key)]
		if !known {
			name := string(d.Key)
			if err := segment.CheckStream(name); err != nil {
				return fmt.Errorf("field %q: %w", d.KeyField, err)
			}
			streamBytes += streamMemory(len(appends))
			if err := held.checkNeed(streamBytes); err != nil {
				return err
			}
			if err := held.grow(held.held + streamMemory(len(appends))); err != nil {
				return err
			}
			i = len(appends)
			index[name], appends = i, append(appends, broker.Append{Stream: name})
		}
		appends[i].Rows = append(appends[i].Rows, *row)
		return nil
	})
	if err != nil {
		return parsedAppends{}, err
	}
	report := eventReport{Unrouted: d.Unrouted.Events, Untimed: d.Untimed.Events, Warning: d.FallbackWarning()}
	return parsedAppends{appends: appends, assumedUTC: d.AssumedUTC, report: report}, nil
}

// streamMemory is what a request needs for another stream, when it has so many.
func streamMemory(streams int) int64 {
	if streams < broker.WideAppendsInFlight {
		return broker.AppendOverhead
	}
	return eventStreamBytes
}

// eventReport tells the sender which events were stored with a fallback.
type eventReport struct {
	Unrouted int    `json:"unrouted,omitempty"`
	Untimed  int    `json:"untimed,omitempty"`
	Warning  string `json:"warning,omitempty"`
}

// addTo adds the report's members to a line with a JSON object.
func (e eventReport) addTo(line []byte) ([]byte, error) {
	if e == (eventReport{}) {
		return line, nil
	}
	object, err := json.Marshal(e)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(bytes.TrimSuffix(line, []byte("}\n")), ",%s\n", object[1:]), nil
}
