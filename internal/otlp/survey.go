package otlp

import (
	"errors"

	"github.com/strandline/strandline/internal/otlp/otlpconvert"
)

// surveyJSON bounds what a JSON text becomes: its objects, and how deep they are nested. It
// need not know the schema, and what is no JSON is the decoder's to refuse.
func surveyJSON(text []byte) (objects int, err error) {
	depth, quoted := 0, false
	lastQuote, lastLength := 0, -1 // the length is that of the last string
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted, lastQuote, lastLength = !quoted, i, i-lastQuote-1
		case quoted:
		case c == ':' && lastLength == 0:
			return 0, errors.New("a field has an empty name") // the decoder would skip the rest of its object
		case c == '{', c == '[':
			if depth++; depth > 3*otlpconvert.MaxDepth { // a value in a value is three brackets
				return 0, errors.New("values are nested too deep: 100 levels at most")
			}
			objects++
		case c == '}', c == ']':
			depth--
		}
	}
	return objects, nil
}
