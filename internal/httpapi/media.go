package httpapi

import (
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
)

// The media types of bodies.
const (
	ndjsonType = "application/x-ndjson"
	eventsType = "text/event-stream"
	jsonType   = "application/json"
	yamlType   = "application/yaml"
	textType   = "text/plain; charset=utf-8"
	bytesType  = "application/octet-stream"
)

// accepts says whether a request takes an answer of a type; without Accept, any.
func accepts(h http.Header, kind string) bool {
	given := h["Accept"]
	if len(given) == 0 || given[0] == "*/*" || given[0] == kind {
		return true
	}
	major, _, _ := strings.Cut(kind, "/")
	for part := range strings.SplitSeq(strings.Join(given, ","), ",") {
		t, params, err := mime.ParseMediaType(part)
		if err != nil {
			continue
		}
		if q, err := strconv.ParseFloat(params["q"], 64); err == nil && q == 0 {
			continue
		}
		if t == kind || t == "*/*" || t == major+"/*" {
			return true
		}
	}
	return false
}

// mustAccept refuses a request that takes none of what there is.
func mustAccept(h http.Header, kinds ...string) error {
	for _, k := range kinds {
		if accepts(h, k) {
			return nil
		}
	}
	return fmt.Errorf("%w: Accept: %s; available: %s", errAccept, strings.Join(h.Values("Accept"), ", "), strings.Join(kinds, ", "))
}

// wantsEvents says whether a follower wants server-sent events: it has to say so by name.
func wantsEvents(h http.Header) (bool, error) {
	for part := range strings.SplitSeq(strings.Join(h.Values("Accept"), ","), ",") {
		if t, _, err := mime.ParseMediaType(part); err == nil && t == eventsType && accepts(h, eventsType) {
			return true, nil
		}
	}
	return false, mustAccept(h, ndjsonType, jsonType, eventsType)
}

// formType is what curl -d says of a body when it is not told otherwise.
const formType = "application/x-www-form-urlencoded"

// mustBeJSON refuses a body that says it is something else.
func mustBeJSON(h http.Header) error {
	given := h.Get("Content-Type")
	if given == "" {
		return nil
	}
	kind, _, err := mime.ParseMediaType(given)
	if err != nil || kind != jsonType && kind != formType {
		return fmt.Errorf("%w: %s; send %s", errMedia, given, jsonType)
	}
	return nil
}

// formatOf infers a body's format from its content type. Lines are what has no type, or one that
// clients send by default.
func formatOf(h http.Header) (rowformat.Format, bool) {
	kind := headerValue(h, "Content-Type")
	var err error
	switch kind {
	case "":
		return rowformat.Lines, true
	case ndjsonType, jsonType, bytesType, formType, "text/plain": // these need no parsing
	default:
		kind, _, err = mime.ParseMediaType(kind)
	}
	switch {
	case err != nil:
	case kind == ndjsonType, kind == "application/ndjson", kind == "application/jsonl":
		return rowformat.Envelope, true
	case kind == jsonType, kind == "text/json", strings.HasPrefix(kind, "application/") && strings.HasSuffix(kind, "+json"):
		return rowformat.JSON, true
	case kind == bytesType, kind == formType, strings.HasPrefix(kind, "text/"):
		return rowformat.Lines, true
	}
	return "", false
}

// hasEnvelopes reports whether the rows of a multi-stream body are envelopes rather than payloads.
func hasEnvelopes(h http.Header) (bool, error) {
	format, ok := formatOf(h)
	if !ok || format == rowformat.JSON {
		return false, fmt.Errorf("%w: %.100q; send %s for JSON rows with a payload field, or text/plain or %s to store each line as it is; plain JSON events need key_field",
			errMedia, h.Get("Content-Type"), ndjsonType, bytesType)
	}
	return format == rowformat.Envelope, nil
}

// decoderOf reads ?format=, ?time_field= and ?txn=. A format overrides the content type.
func decoderOf(r *http.Request, q url.Values) (d rowformat.Decoder, err error) {
	d.TimeField, d.Txn = q.Get("time_field"), []byte(q.Get("txn"))
	if err := rowformat.CheckPath(d.TimeField); err != nil {
		return d, fmt.Errorf("%w: time_field: %w", broker.ErrInvalid, err)
	}
	if !q.Has("format") {
		if d.Format, d.Detect = formatOf(r.Header); !d.Detect {
			err = fmt.Errorf("%w: %.100q; send %s, %s or text/plain, or set format to lines, json, envelope or raw",
				errMedia, r.Header.Get("Content-Type"), jsonType, ndjsonType)
		}
		return d, err
	}
	if d.Format, err = rowformat.ParseInput(q.Get("format")); err != nil {
		return d, fmt.Errorf("%w: format=%q: %w", broker.ErrInvalid, q.Get("format"), err)
	}
	if d.TimeField != "" && (d.Format == rowformat.Raw || d.Format == rowformat.Envelope) {
		return d, fmt.Errorf("%w: time_field needs format=lines or format=json", broker.ErrInvalid)
	}
	return d, nil
}
