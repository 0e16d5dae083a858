package textfile

import (
	"bytes"
	"fmt"
	"io"
	"strings"
)

// Normalize turns CR and CRLF into LF. It also drops a UTF-8 byte order mark at the start of any
// line, because concatenated files have several.
func Normalize(text string) string {
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n")
	if !strings.Contains(text, "\ufeff") { // a long list is not copied
		return text
	}
	return strings.ReplaceAll("\n"+text, "\n\ufeff", "\n")[1:]
}

// Decode returns the text of a configuration file, after NewReader and Normalize. With an error,
// which names the line, it returns as much as it could read.
func Decode(data []byte) (string, error) {
	var decoded strings.Builder
	decoded.Grow(len(data))
	_, err := io.Copy(&decoded, NewReader(bytes.NewReader(data)))
	text := Normalize(decoded.String())
	if err != nil {
		return text, fmt.Errorf("line %d: %w", strings.Count(text, "\n")+1, err)
	}
	// No configuration starts like this, and the parsers' own errors would not name the cause.
	if strings.Count(text[:min(len(text), 4)], "\x00") >= 2 {
		return text, fmt.Errorf("line 1: %w (it starts with NUL bytes); %s", ErrEncoding, convertAdvice)
	}
	return text, nil
}
