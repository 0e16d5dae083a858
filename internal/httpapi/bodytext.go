package httpapi

import (
	"bytes"
	"cmp"
	"fmt"
	"mime"
	"net/http"
	"regexp"
	"strings"

	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
)

var wideCharset = regexp.MustCompile(`^(?i)utf-?(16|32)-?(le|be)?$`)

// asUTF8 applies the byte order mark of a decompressed body, unless the body is binary.
// Lines may hold any bytes, so they are converted only if the sender declared them to be text.
func asUTF8(r *http.Request, body []byte, held *room) ([]byte, error) {
	kind, charset := headerValue(r.Header, "Content-Type"), ""
	if strings.Contains(kind, ";") {
		_, params, _ := mime.ParseMediaType(kind) // a format parameter overrides an invalid type
		charset = params["charset"]
	}
	declaredWide := charset != "" && wideCharset.MatchString(charset)
	if !declaredWide && !textfile.MayHaveMark(body) {
		return body, nil
	}
	format := queryOf(r).Get("format")
	if format == string(rowformat.Raw) || strings.EqualFold(kind, bytesType) || fromGoClient(r.Header, body) {
		return body, nil
	}
	isJSON := strings.Contains(cmp.Or(format, strings.ToLower(kind)), "json") || format == string(rowformat.Envelope)
	declaredText := charset != "" || isJSON
	switch marked := textfile.HasUTF16Mark(body); {
	case declaredWide && !marked:
		return nil, fmt.Errorf("%w: the body is declared as %q, but does not start with a byte order mark of UTF-16; "+
			"convert it with iconv -t UTF-8, and send charset=utf-8", broker.ErrInvalid, charset)
	case marked && !declaredText:
		return nil, fmt.Errorf("%w: the body starts with a byte order mark of UTF-16; send Content-Type: text/plain; charset=utf-16 "+
			"to store its lines as UTF-8, or %s with format=lines or format=raw to keep its bytes", broker.ErrInvalid, bytesType)
	case format == string(rowformat.Lines) && !declaredText:
		return body, nil
	}
	before := held.held
	text, err := readAll(textfile.NewReader(bytes.NewReader(body)), nil, 0, func(n int) error { return held.grow(before + int64(n)) })
	held.shrink(before + int64(cap(text)))
	return text, err
}

// fromGoClient reports whether a body may come from package client. It sends
// arbitrary payloads as text/plain, each followed by a line feed.
func fromGoClient(h http.Header, body []byte) bool {
	return headerValue(h, "Content-Type") == "text/plain" && bytes.HasSuffix(body, []byte{'\n'}) && h.Get(endMarkerHeader) != ""
}

// splitsByDefault reports whether a body becomes one row per line although no format asked for that.
func splitsByDefault(d *rowformat.Decoder) bool { return d.Detect && d.Format == rowformat.Lines }

// refuseEncoded fails for a compressed or otherwise encoded body, whose lines would be useless as rows.
func refuseEncoded(h http.Header, d *rowformat.Decoder, body []byte) error {
	if !splitsByDefault(d) {
		return nil
	}
	encoding := rowformat.Sniff(body)
	if encoding == "" || fromGoClient(h, body) {
		return refuseNUL(h, body, "set format=lines to split it as it is, or format=raw to store it as one row")
	}
	return fmt.Errorf("%w: the body looks like %s, so no rows were stored; convert text to UTF-8, or declare gzip or zstd in Content-Encoding, "+
		"or set format=raw to store it as one row, or format=lines to split it as it is", broker.ErrInvalid, encoding)
}

// refuseNUL fails for lines with a NUL byte, unless the sender has declared them to be bytes.
func refuseNUL(h http.Header, body []byte, override string) error {
	if fromGoClient(h, body) || strings.EqualFold(headerValue(h, "Content-Type"), bytesType) {
		return nil
	}
	line := rowformat.LineWithNUL(body)
	if line == 0 {
		return nil
	}
	return fmt.Errorf("%w: line %d: %w; no rows were stored; convert text to UTF-8, or %s", broker.ErrInvalid, line, rowformat.ErrNUL, override)
}

// splitWarning describes a body that was probably split into lines by mistake, or returns "". That is
// no error, because a shipper's batch of log lines can begin with indented JSON.
func splitWarning(d *rowformat.Decoder, body []byte) string {
	switch {
	case !splitsByDefault(d):
		return ""
	case rowformat.IsIndentedJSON(body):
		return "the body looks like indented JSON, but each line was stored as a row; " +
			"send Content-Type: application/json or set format=json to store each value or array element whole"
	case d.TimeField == "" && rowformat.HasCRLineEnds(body):
		return "line 1 contains a CR, but only LF ends a row; convert CR line ends to LF, or set format=lines to silence this warning"
	}
	return ""
}
