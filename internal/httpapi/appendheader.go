package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// maxAppendHeader fits a stream and a producer name with every byte escaped.
const maxAppendHeader = 4 << 10

// appendHeader is the line before each stream's rows in the body of POST /v1/rows.
type appendHeader struct {
	Stream   string  `json:"stream"`
	Rows     int     `json:"rows"`
	Producer string  `json:"producer"`
	Sequence *uint64 `json:"sequence"`
	IfLast   *string `json:"if_last,omitempty"`
}

func parseAppendHeader(line []byte) (appendHeader, error) {
	if h, ok := clientAppendHeader(line); ok {
		return h, nil
	}
	return decodeAppendHeader(line)
}

// clientAppendHeader recognises a valid header in the exact form that the Go client and forwarding
// writers send, with names that need no escaping. It avoids a JSON decoder per stream.
func clientAppendHeader(line []byte) (h appendHeader, _ bool) {
	s := headerScanner{rest: line, ok: len(line) <= maxAppendHeader}
	h.Stream = s.text(`{"stream":"`)
	h.Rows = int(s.number(`","rows":`, 31))
	if bytes.HasPrefix(s.rest, []byte(`,"producer"`)) {
		h.Producer = s.text(`,"producer":"`)
		h.Sequence = new(s.number(`","sequence":`, 64))
		s.ok = s.ok && segment.CheckProducer(h.Producer) == nil
	}
	if string(s.rest) != "}" {
		h.IfLast = new(s.text(`,"if_last":"`))
		s.skip(`"`)
		s.ok = s.ok && *h.IfLast != "" && utf8.ValidString(*h.IfLast)
	}
	return h, s.ok && string(s.rest) == "}" && h.Rows > 0 && segment.CheckStream(h.Stream) == nil
}

// headerScanner reads values that each follow a fixed prefix. After a mismatch, ok stays false.
type headerScanner struct {
	rest []byte
	ok   bool
}

func (s *headerScanner) skip(prefix string) {
	s.ok = s.ok && len(s.rest) >= len(prefix) && string(s.rest[:len(prefix)]) == prefix
	if !s.ok {
		s.rest = nil
		return
	}
	s.rest = s.rest[len(prefix):]
}

// take returns the first n bytes, or none if n is negative.
func (s *headerScanner) take(n int) (value []byte) {
	value, s.rest = s.rest[:max(n, 0)], s.rest[max(n, 0):]
	return value
}

func (s *headerScanner) text(prefix string) string {
	s.skip(prefix)
	return string(s.take(slices.IndexFunc(s.rest, func(c byte) bool { return c < ' ' || c == '"' || c == '\\' })))
}

func (s *headerScanner) number(prefix string, bits int) uint64 {
	s.skip(prefix)
	digits := s.take(slices.IndexFunc(s.rest, func(c byte) bool { return c < '0' || c > '9' }))
	n, err := strconv.ParseUint(string(digits), 10, bits)
	s.ok = s.ok && err == nil && (len(digits) == 1 || digits[0] != '0')
	return n
}

func decodeAppendHeader(line []byte) (h appendHeader, err error) {
	const want = `give a line of UTF-8 like {"stream":"orders","rows":2}, then that many rows`
	d := json.NewDecoder(bytes.NewReader(line[:min(len(line), maxAppendHeader)]))
	d.DisallowUnknownFields()
	var wrong *json.UnmarshalTypeError
	switch err := d.Decode(&h); {
	case len(bytes.TrimSpace(line)) == 0:
		return h, fmt.Errorf(`%w: the line is blank; remove it, or count it in the previous header's "rows"`, broker.ErrInvalid)
	case errors.As(err, &wrong):
		return h, fmt.Errorf("%w: %s; %s", broker.ErrInvalid, headerFieldRule(wrong.Field), want)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return h, fmt.Errorf("%w: the header is incomplete or longer than %d bytes; %s", broker.ErrInvalid, maxAppendHeader, want)
	case err != nil:
		return h, fmt.Errorf("%w: %w; %s", broker.ErrInvalid, err, want)
	case h.Rows < 1:
		return h, fmt.Errorf("%w: %s; %s", broker.ErrInvalid, headerFieldRule("rows"), want)
	case len(bytes.TrimSpace(line[d.InputOffset():])) > 0:
		return h, fmt.Errorf("%w: unexpected data after the header; %s", broker.ErrInvalid, want)
	case rowformat.LossyJSON(line, h.Stream+h.Producer):
		return h, fmt.Errorf("%w: the header has invalid UTF-8 or an incomplete surrogate pair; %s", broker.ErrInvalid, want)
	case h.IfLast != nil && *h.IfLast == "":
		return h, fmt.Errorf(`%w: "if_last" is empty; give a position, or none for an empty stream`, broker.ErrInvalid)
	case (h.Producer == "") != (h.Sequence == nil):
		return h, fmt.Errorf("%w: give both producer and sequence, or neither", broker.ErrInvalid)
	case h.Producer != "":
		return h, cmp.Or(segment.CheckStream(h.Stream), segment.CheckProducer(h.Producer))
	}
	return h, segment.CheckStream(h.Stream)
}

// headerFieldRule describes the valid values of a field, or of the whole header if field is empty.
func headerFieldRule(field string) string {
	switch field {
	case "":
		return "the header must be a JSON object"
	case "rows":
		return `"rows" must be a whole number of at least 1`
	case "sequence":
		return `"sequence" must be a whole number of at least 0`
	}
	return fmt.Sprintf("%q must be a string", field)
}
