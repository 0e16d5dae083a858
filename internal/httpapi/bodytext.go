package httpapi

import (
	"bytes"
	"cmp"
	"fmt"
	"mime"
	"net/http"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
)

// asUTF8 converts a decompressed body that is marked as UTF-16 or UTF-32, unless it is binary.
// Lines may hold any bytes, so they are changed only if the sender declared them to be text.
func asUTF8(r *http.Request, body []byte, held *room) ([]byte, error) {
	kind, charset := headerValue(r.Header, "Content-Type"), ""
	if strings.Contains(kind, ";") {
		_, params, _ := mime.ParseMediaType(kind) // a format parameter overrides an invalid type
		charset = params["charset"]
	}
	encoding := rowformat.TextEncoding(body, charset)
	if encoding == "" || queryOf(r).Get("format") == string(rowformat.Raw) || strings.EqualFold(kind, bytesType) || fromGoClient(r.Header, body) {
		return body, nil
	}
	if format := cmp.Or(queryOf(r).Get("format"), strings.ToLower(kind)); charset == "" && !strings.Contains(format, "json") && format != string(rowformat.Envelope) {
		return nil, fmt.Errorf("%w: the body starts with a byte order mark of %[2]s; send Content-Type: text/plain; charset=%[2]s "+
			"to store its lines as UTF-8, or set format=raw to store it as one row", broker.ErrInvalid, encoding)
	}
	before := held.held
	text, err := readAll(encoding.ToUTF8(bytes.NewReader(body)), nil, 0, func(n int) error { return held.grow(before + int64(n)) })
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
		return nil
	}
	return fmt.Errorf("%w: the body looks like %s, so no rows were stored; declare a charset in Content-Type, or gzip or zstd in Content-Encoding, "+
		"or set format=raw to store it as one row, or format=lines to split it as it is", broker.ErrInvalid, encoding)
}

// splitWarning describes a body that was probably split into lines by mistake, or returns "". That is
// no error, because a shipper's batch of log lines can begin with indented JSON.
func splitWarning(d *rowformat.Decoder, body []byte) string {
	if !splitsByDefault(d) || !rowformat.IsIndentedJSON(body) {
		return ""
	}
	return "the body looks like indented JSON, but each line was stored as a row; " +
		"send Content-Type: application/json or set format=json to store each value or array element whole"
}
