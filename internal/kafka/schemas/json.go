package schemas

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"unicode/utf8"
)

const stringPattern = `"(?:[^"\\]|\\.)*"`

var jsonString = regexp.MustCompile(stringPattern)

// compactJSON keeps numbers as they are. It replaces escapes such as \u00e9, so that people can read and search the text.
func compactJSON(data []byte) ([]byte, error) {
	var out bytes.Buffer
	if !utf8.Valid(data) || json.Compact(&out, data) != nil {
		return nil, errMismatch
	}
	if !bytes.Contains(data, []byte(`\u`)) {
		return out.Bytes(), nil
	}
	return jsonString.ReplaceAllFunc(out.Bytes(), func(quoted []byte) []byte {
		var text string
		if json.Unmarshal(quoted, &text) != nil {
			return quoted
		}
		return appendString(nil, text)
	}), nil
}

// appendString escapes only what JSON requires.
func appendString(out []byte, text string) []byte {
	out = append(out, '"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			out = append(out, '\\', byte(r))
		case r == '\n':
			out = append(out, `\n`...)
		case r < ' ':
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = utf8.AppendRune(out, r)
		}
	}
	return append(out, '"')
}
