package rowformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// The functions in this file walk JSON that checkObject has validated. Unlike decoding into a map,
// they do not allocate.

func checkObject(text []byte) error {
	if !validJSON(text) {
		return fmt.Errorf("not a JSON object: %w", json.Unmarshal(text, new(json.RawMessage)))
	}
	if skipSpace(text)[0] != '{' {
		return errors.New("not a JSON object")
	}
	return nil
}

// startsDocument reports whether a line is a JSON array, the start of one, or the start of an
// indented object.
func startsDocument(line []byte) bool {
	if line = bytes.TrimSpace(line); !bytes.HasPrefix(line, []byte("[")) {
		return string(line) == "{"
	}
	return json.Valid(line) || errors.Is(json.NewDecoder(bytes.NewReader(line)).Decode(new(json.RawMessage)), io.ErrUnexpectedEOF)
}

// nextMember takes an object, or the rest that it returned before. value is nil at the end.
func nextMember(b []byte) (name, value, rest []byte) {
	if b = skipSpace(b); b[0] != '}' {
		b = skipSpace(b[1:])
	}
	if b[0] == '}' {
		return nil, nil, nil
	}
	n := stringLen(b)
	name = unquote(b[:n])
	b = skipSpace(skipSpace(b[n:])[1:])
	n = valueLen(b)
	return name, b[:n], b[n:]
}

func stringLen(b []byte) int {
	for n := 1; ; {
		n += bytes.IndexByte(b[n:], '"') + 1
		backslashes := 0
		for b[n-2-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return n
		}
	}
}

// valueLen is the length of the member value or array element that b starts with.
func valueLen(b []byte) int {
	for n, depth := 0, 0; ; n++ {
		switch c := b[n]; {
		case c == '"':
			n += stringLen(b[n:]) - 1
		case depth == 0 && (c == ',' || c == '}' || c == ']' || isSpace(c)):
			return n
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		}
	}
}

func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // it was validated
	return []byte(text)
}

// maxPathDepth bounds the names in a field path, because lookup scans a value again at each level.
const maxPathDepth = 16

// CheckPath refuses a field path that is too deep.
func CheckPath(path string) error {
	if depth := strings.Count(path, ".") + 1; depth > maxPathDepth {
		return fmt.Errorf("the path has %d dot-separated names and the limit is %d; use a field that is nested less deeply", depth, maxPathDepth)
	}
	return nil
}

// fieldSearch finds the value at a dotted path among an object's members. The longest matching name
// wins at each level, so a key "a.b" overrides b inside a. Of duplicate keys the last wins.
type fieldSearch struct {
	path    string
	found   []byte
	longest int
	test    *fieldTest  // if set, it gets the values instead
	members pathMembers // likewise
}

// mayMatch rules out most names by the byte after their opening quote, in any case. An empty path matches nothing.
func (s *fieldSearch) mayMatch(first byte) bool {
	return s.path != "" && (first|' ' == s.path[0]|' ' || first == '\\' || first == '"' || first >= utf8.RuneSelf)
}

func (s *fieldSearch) offer(name, value []byte) {
	switch n := len(name); {
	case s.test != nil:
		s.test.offer(name, value)
	case s.members != nil:
		s.members.offer(s.path, name, value)
	case n < s.longest || n > len(s.path) || string(name) != s.path[:n]:
	case n == len(s.path):
		s.found, s.longest = value, n
	case s.path[n] == '.' && value[0] == '{':
		if inner := lookup(value, s.path[n+1:]); inner != nil {
			s.found, s.longest = inner, n
		}
	}
}

// lookup returns the value at a dotted path, or nil.
func lookup(object []byte, path string) []byte {
	s := fieldSearch{path: path}
	for name, value, rest := nextMember(object); value != nil; name, value, rest = nextMember(rest) {
		s.offer(name, value)
	}
	return s.found
}

// valueText returns the value found at path, which may be nil: a string, or a number as it is written.
func valueText(value []byte, path string) ([]byte, error) {
	switch {
	case value == nil:
		return nil, fmt.Errorf("no field %q", path)
	case value[0] == '"':
		text := unquote(value)
		if escaped := len(text) != len(value)-2; !utf8.Valid(value) || escaped && replaced(value, string(text)) {
			return nil, fmt.Errorf("field %q is not valid UTF-8 or has an incomplete surrogate pair; convert the input to UTF-8", path)
		}
		return text, nil
	case value[0] == '-' || '0' <= value[0] && value[0] <= '9':
		return value, nil
	case value[0] == 'n':
		return nil, fmt.Errorf("field %q is null; use a string or a number", path)
	}
	return nil, fmt.Errorf("field %q is neither a string nor a number", path)
}
