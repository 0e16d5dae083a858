package httpapi

import (
	"bytes"
	"cmp"
	"fmt"
	"mime"
	"net/http"
	"strings"

	"github.com/strandline/strandline/internal/protocol/rowformat"
	"github.com/strandline/strandline/internal/service/broker"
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

// fromGoClient reports whether a body may come from package client. Every release of it sends
// arbitrary payloads as text/plain, each followed by a line feed.
func fromGoClient(h http.Header, body []byte) bool {
	return headerValue(h, "Content-Type") == "text/plain" && bytes.HasSuffix(body, []byte{'\n'}) &&
		(h.Get(endMarkerHeader) != "" || mayBeReleasedClient(h))
}

// splitWarning describes a body that was probably split into lines by mistake, or returns "".
func splitWarning(d *rowformat.Decoder, body []byte) string {
	if !d.Detect || d.Format != rowformat.Lines {
		return ""
	}
	if rowformat.IsIndentedJSON(body) {
		return "the body looks like indented JSON, but each line was stored as a row; " +
			"send Content-Type: application/json or set format=json to store each value or array element whole"
	}
	if encoding := rowformat.Sniff(body); encoding != "" {
		return fmt.Sprintf("the body looks like %s, but was split into rows without decoding; "+
			"declare a charset in Content-Type, or gzip or zstd in Content-Encoding, or set format=raw to store it as one row", encoding)
	}
	return ""
}
