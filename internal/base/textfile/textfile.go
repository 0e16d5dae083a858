package textfile

import (
	"errors"
	"strings"
)

// Normalize turns CR and CRLF into LF. It also drops a UTF-8 byte order mark at the start of any
// line, because concatenated files have several.
func Normalize(text string) string {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	return strings.ReplaceAll("\n"+text, "\n\ufeff", "\n")[1:]
}

// ErrUTF16 explains why text for which IsUTF16 is true could not be parsed.
var ErrUTF16 = errors.New("the text is UTF-16; save it as UTF-8, or convert it with iconv -f UTF-16 -t UTF-8")

// IsUTF16 recognises a byte order mark, or the zero bytes of two leading ASCII characters.
func IsUTF16(text string) bool {
	return strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") || strings.Count(text[:min(len(text), 4)], "\x00") == 2
}
