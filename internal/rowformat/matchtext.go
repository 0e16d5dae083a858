package rowformat

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// foldWindow is the most that is copied at once to ignore case.
	foldWindow = 64 << 10
	// maxEscapeLevels covers JSON in a string of JSON, twice over.
	maxEscapeLevels = 3
)

// textMatcher is the substring search of reads, for one text in any case. A copy with empty buffers is for another goroutine.
type textMatcher struct {
	text             []byte // case-folded
	probe            textProbe
	lower, unescaped []byte
}

func newTextMatcher(text string) textMatcher {
	folded := appendFolded(nil, []byte(text))
	return textMatcher{text: folded, probe: newTextProbe(folded)}
}

// match reports whether data has the text, as it is or with JSON's escapes.
func (m *textMatcher) match(data []byte) bool {
	for level := 0; !m.inAnyCase(data); level++ {
		if level == maxEscapeLevels || bytes.IndexByte(data, '\\') < 0 {
			return false
		}
		m.unescaped = appendUnescaped(m.unescaped[:0], data) // in place from the second level on
		if len(m.unescaped) == len(data) {
			return false
		}
		data = m.unescaped
	}
	return true
}

func (m *textMatcher) inAnyCase(data []byte) bool {
	if m.probe.excludes(data) {
		return false
	}
	overlap := utf8.UTFMax * len(m.text) // a letter can be longer in upper case
	for start := 0; start < len(data); start += foldWindow {
		m.lower = appendFolded(m.lower[:0], data[start:min(start+foldWindow+overlap, len(data))])
		if bytes.Contains(m.lower, m.text) {
			return true
		}
	}
	return false
}

// appendUnescaped replaces JSON's escapes, and keeps any other backslash. The result is never longer than b.
func appendUnescaped(dst, b []byte) []byte {
	for {
		at := bytes.IndexByte(b, '\\')
		if at < 0 {
			return append(dst, b...)
		}
		r, size := decodeEscape(b[at:])
		dst, b = utf8.AppendRune(append(dst, b[:at]...), r), b[at+size:]
	}
}

func decodeEscape(b []byte) (r rune, size int) {
	if i := strings.IndexByte(`"\/bfnrt`, byteAt(b, 1)); i >= 0 {
		return rune("\"\\/\b\f\n\r\t"[i]), 2
	}
	r, ok := codeUnit(b)
	if !ok {
		return '\\', 1
	}
	low, _ := codeUnit(b[6:])
	if pair := utf16.DecodeRune(r, low); pair != utf8.RuneError {
		return pair, 12
	}
	return r, 6
}

// codeUnit reads \uXXXX.
func codeUnit(b []byte) (_ rune, ok bool) {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	var unit [2]byte
	_, err := hex.Decode(unit[:], b[2:6])
	return rune(binary.BigEndian.Uint16(unit[:])), err == nil
}
