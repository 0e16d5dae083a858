package printable

import (
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// JSON escapes the characters that JSON allows in strings but a terminal acts on: DEL, C1 and
// bidirectional controls, and line separators. The result has the same value. Invalid UTF-8 becomes
// U+FFFD, as it does in a decoder.
func JSON(text []byte) []byte {
	var out []byte
	copied := 0
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && size == 1 || r > '~' && (isControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			out, copied = fmt.Appendf(append(out, text[copied:i]...), `\u%04x`, r), i+size
		}
		i += size
	}
	if copied == 0 {
		return text
	}
	return append(out, text[copied:]...)
}

// JSONWriter applies JSON to each write, which must not end within a character.
type JSONWriter struct{ io.Writer }

func (w JSONWriter) Write(text []byte) (int, error) {
	if _, err := w.Writer.Write(JSON(text)); err != nil {
		return 0, err
	}
	return len(text), nil
}
