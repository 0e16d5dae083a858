package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/strandline/strandline/internal/protocol/rowformat"
	"github.com/strandline/strandline/internal/service/broker"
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

// clientAppendHeader recognises a valid header in the exact form that the Go client writes, with
// names that need no escaping. It avoids a JSON decoder per stream.
func clientAppendHeader(line []byte) (appendHeader, bool) {
	rest, ok := bytes.CutPrefix(line, []byte(`{"stream":"`))
	if !ok || len(line) > maxAppendHeader {
		return appendHeader{}, false
	}
	until := func(end string) string {
		value, after, found := bytes.Cut(rest, []byte(end))
		rest, ok = after, ok && found && !bytes.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' })
		return string(value)
	}
	number := func(end string, bits int) uint64 {
		text := until(end)
		n, err := strconv.ParseUint(text, 10, bits)
		ok = ok && err == nil && (len(text) == 1 || text[0] != '0')
		return n
	}
	h := appendHeader{Stream: until(`","rows":`), Rows: int(number(`,"producer":"`, 31)), Producer: until(`","sequence":`)}
	sequence := number("}", 64)
	h.Sequence = &sequence
	return h, ok && len(rest) == 0 && h.Rows > 0 && segment.CheckStream(h.Stream) == nil && segment.CheckProducer(h.Producer) == nil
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
