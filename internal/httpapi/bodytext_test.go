package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestBodyText(t *testing.T) {
	const one, little, big, indented = "/v1/streams/s/rows", "\xff\xfea\x00\n\x00b\x00", "\xfe\xff\x00a\x00\n", "[\n 1\n]"
	const goAgent, declared = "User-Agent: Go-http-client/1.1", "text/plain; charset=UTF-16LE"
	const unmarked, header = "\x1f\x04\n\x00@\x04", `{"stream":"s","rows":2}` + "\n"
	event := "\xff\xfe" + strings.Join(strings.Split(`{"k":"s"}`, ""), "\x00") + "\x00"
	for name, c := range map[string]struct{ path, kind, header, body, rows, response string }{
		"mark":                 {one, "", "", little, "", "charset=utf-16"},
		"mark and charset":     {one, declared, "", little, "a|b", ""},
		"mark over charset":    {one, "text/plain; charset=utf-8", goAgent, big, "a", ""},
		"compressed":           {one, declared, "Content-Encoding: zstd", string(zstd.EncodeTo(nil, []byte(little))), "a|b", ""},
		"charset without mark": {one, "text/csv; charset=UTF-16le", "", little[2:], "", "iconv"},
		"UTF-32":               {one, "text/plain; charset=utf-32", "", "\xff\xfe\x00\x00a\x00\x00\x00", "", "iconv"},
		"UTF-8 mark":           {one, "text/plain", "", "\ufeffa\n", "a", ""},
		"UTF-8 mark in lines":  {one + "?format=lines", "text/plain", "", "\ufeffa\n", "\ufeffa", ""},
		"UTF-8 mark in bytes":  {one, bytesType, "", "\ufeffa\n", "\ufeffa", ""},
		"UTF-8 mark of client": {one, "text/plain", endMarkerHeader + ": true", "\ufeffa\n", "\ufeffa", ""},
		"CR in NDJSON":         {one, ndjsonType, "", "{}\r{}\r{}\r", "{}|{}|{}", ""},
		"CR in lines":          {one, "text/plain", "", "a\rb\r", "a\rb\r", "only LF"},
		"events":               {"/v1/rows?key_field=k", jsonType, "", event, `{"k":"s"}`, ""},
		"truncated":            {one, declared, "", little + "c", "", "at byte 8"},
		"raw":                  {one + "?format=raw", "text/plain; charset=utf-16", "", little, little, ""},
		"bytes":                {one, bytesType, "", big, "", "looks like UTF-16"},
		"bytes on purpose":     {one + "?format=lines", bytesType, "", big, big[:5], ""},
		"undeclared zstd":      {one, formType, "", string(zstd.EncodeTo(nil, []byte("a"))), "", "Content-Encoding"},
		"client":               {one, "text/plain", endMarkerHeader + ": true", big, big[:5], ""},
		"other Go program":     {one, "text/plain", goAgent, little, "", "invalid-request"},
		"NUL":                  {one, "text/plain", "", unmarked, "", "line 2"},
		"NUL without a type":   {one, formType, "", unmarked, "", "format=lines"},
		"NUL on purpose":       {one + "?format=lines", "text/plain", "", unmarked, "\x1f\x04|\x00@\x04", ""},
		"NUL in bytes":         {one, bytesType, "", unmarked, "\x1f\x04|\x00@\x04", ""},
		"NUL of client":        {one, "text/plain", endMarkerHeader + ": true", unmarked + "\n", "\x1f\x04|\x00@\x04", ""},
		"NUL in many streams":  {"/v1/rows", "text/plain", "", header + unmarked, "", "line 3"},
		"NUL in many as bytes": {"/v1/rows", bytesType, "", header + unmarked, "\x1f\x04|\x00@\x04", ""},
		"indented":             {one, formType, "", indented, "[| 1|]", "format=json"},
		"indented on purpose":  {one + "?format=lines", "", "", indented, "[| 1|]", ""},
	} {
		var got taken
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, c.path, strings.NewReader(c.body))
		r.Header.Set("Content-Type", c.kind)
		if name, value, ok := strings.Cut(c.header, ": "); ok {
			r.Header.Set(name, value)
		}
		handler(taking(&got), nil).ServeHTTP(w, r)
		var rows []string
		for _, row := range got.rows {
			rows = append(rows, string(row.Payload))
		}
		if text := w.Body.String(); strings.Join(rows, "|") != c.rows || !strings.Contains(text, c.response) || c.response == "" && strings.Contains(text, "warning") {
			t.Errorf("%s: stored %q: %s", name, rows, text)
		}
	}
}
