package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// Position is a position for machines.
type Position struct {
	Epoch segment.Epoch `json:"epoch"`
	Seq   segment.Seq   `json:"seq"`
}

// StreamOut is a stream as listed.
type StreamOut struct {
	Stream   string   `json:"stream"`
	LiveFrom Position `json:"live_from"`
	Last     Position `json:"last"` // absorbed
	// Unpublished is the last acknowledged row, if that is not absorbed yet.
	Unpublished Position       `json:"unpublished,omitzero"`
	Deleted     bool           `json:"deleted"`
	Created     time.Time      `json:"created"`
	Details     *StreamDetails `json:"details,omitempty"`
}

// Limits of a list.
const (
	defaultList = 1000
	// MaxList streams of one answer; after= goes on behind the last.
	MaxList = 10_000
)

// skippedHeader tells another server which of its shards a writer could not list.
const skippedHeader = "Strandline-Skipped-Shards"

// list streams the names that begin with ?prefix= and come behind ?after=, in order.
func (s *server) list(w http.ResponseWriter, r *http.Request) {
	query, err := streamQueryOf(r.URL.Query())
	if err != nil {
		s.fail(w, r, err)
		return
	}
	var lines [][]byte
	skipped, err := s.session(w, r).Streams(r.Context(), query, func(st *broker.Stream) error {
		line, err := json.Marshal(StreamOut{
			Stream: st.Name, LiveFrom: Position(st.LiveFrom), Last: Position(st.Last), Deleted: st.Deleted, Created: st.Created.UTC(),
			Unpublished: Position(st.Unpublished), Details: detailsOf(st),
		})
		lines = append(lines, line)
		return err
	})
	if err != nil {
		s.fail(w, r, err)
		return
	}
	if s.Broker.Role() == broker.RoleWriter {
		w.Header().Set(servedByHeader, byOwner)
	}
	if len(skipped) > 0 {
		w.Header().Set(skippedHeader, strings.ReplaceAll(strings.Trim(fmt.Sprint(skipped), "[]"), " ", ","))
	}
	w.Header().Set("Content-Type", ndjsonType)
	out := newRowWriter(w, r)
	w.WriteHeader(http.StatusOK)
	for _, line := range lines {
		out.buf = append(append(out.buf, line...), '\n')
		if out.full() != nil {
			return // the client is gone
		}
	}
	_ = out.end() // likewise
}

func limitOf(text string, standard, most int) (int, error) {
	if text == "" {
		return standard, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, fmt.Errorf("%w: limit=%q: must be 1 to %d", broker.ErrInvalid, text, most)
	}
	return n, nil
}

// belowOf reads {"below": "SEQ or TOKEN"}; a bare number will do. The alternative is {"before": "TIME"}.
func belowOf(r *http.Request) (below, before string, _ error) {
	var in struct {
		Below  json.RawMessage `json:"below"`
		Before string          `json:"before"`
	}
	const want = `send {"below": "SEQ or TOKEN"} with the first position to keep, or {"before": "TIME"}`
	if err := decodeBody(r, &in); err != nil {
		return "", "", fmt.Errorf("%w; %s", err, want)
	}
	text := string(in.Below)
	if strings.HasPrefix(text, `"`) {
		if err := json.Unmarshal(in.Below, &text); err != nil {
			return "", "", fmt.Errorf("%w: %w; %s", broker.ErrInvalid, err, want)
		}
	}
	if (text == "" || text == "null") == (in.Before == "") {
		return "", "", fmt.Errorf("%w: %s", broker.ErrInvalid, want)
	}
	return text, in.Before, nil
}

// decodeBody reads a small document with no members but those of to.
func decodeBody(r *http.Request, to any) error {
	if err := mustBeJSON(r.Header); err != nil {
		return err
	}
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(to); err != nil {
		return bodyError(err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: read the body: unexpected data after the JSON document", broker.ErrInvalid)
	}
	return nil
}
