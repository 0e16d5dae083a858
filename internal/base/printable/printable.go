package printable

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Name replaces control characters, line separators, direction overrides and invalid UTF-8 with
// Go escapes such as \x1b. All other text, including backslashes, is unchanged.
func Name(s string) string { return escape(s, "") }

// Text is like Name but keeps newlines and tabs.
func Text(s string) string { return escape(s, "\n\t") }

// AppendName appends text as Name returns it. It does not allocate for text without escapes.
func AppendName(dst, text []byte) []byte {
	copied := 0
	for i := 0; i < len(text); {
		if c := text[i]; ' ' <= c && c <= '~' {
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && size == 1 || isControl(r) {
			var buffer [16]byte
			quoted := strconv.AppendQuoteToASCII(buffer[:0], string(text[i:i+size]))
			dst = append(append(dst, text[copied:i]...), quoted[1:len(quoted)-1]...)
			copied = i + size
		}
		i += size
	}
	return append(dst, text[copied:]...)
}

func escape(s, keep string) string {
	var out strings.Builder
	copied := 0
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		if r == utf8.RuneError && size == 1 || isControl(r) && !strings.ContainsRune(keep, r) {
			quoted := strconv.QuoteToASCII(s[i : i+size])
			out.WriteString(s[copied:i])
			out.WriteString(quoted[1 : len(quoted)-1])
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return s
	}
	return out.String() + s[copied:]
}

func isControl(r rune) bool {
	return unicode.IsControl(r) || 0x2028 <= r && r <= 0x202e || 0x2066 <= r && r <= 0x2069
}
