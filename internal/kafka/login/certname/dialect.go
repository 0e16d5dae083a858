package certname

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

const (
	// Java and Go disagree on whether ".", "$" and \s match these.
	lineBreaks = "\n\v\r\u0085\u2028\u2029"
	// Under (?i), only Go matches the long s with "s" and the Kelvin sign with "k".
	foldedToASCII = "\u017f\u212a"

	// A token is a quotation, a property, another escape, "&&", flags, or one character.
	tokenSyntax = `(?s)\\Q.*?\\E|\\[pP]\{.*?\}|\\.|&&|\(\?[a-zA-Z-]+[:)]|\[\^?\]?|.`
)

// checkDialect rejects syntax that compiles in Go but means something else in
// Java. It returns the characters of a subject on which the two still disagree.
func checkDialect(source string) (ambiguous string, err error) {
	var inClass, ignoresCase bool
	for _, token := range regexp.MustCompile(tokenSyntax).FindAllString(source, -1) {
		opensClass := token[0] == '['
		setsFlags := !inClass && strings.HasPrefix(token, "(?")
		switch {
		case inClass && (opensClass || token == "&&"):
			return "", errors.New("nested and intersected character classes are not supported")
		case opensClass:
			inClass = true
		case token == "]":
			inClass = false
		case setsFlags && strings.Contains(token, "U"):
			return "", errors.New("the flag U is not supported")
		case setsFlags && strings.Contains(token, "i"):
			ignoresCase = true
		case isDifferentEscape(token):
			return "", fmt.Errorf("%s is not supported", token)
		}
	}
	if !ignoresCase {
		return lineBreaks, nil
	}
	hasNonASCII := strings.ContainsFunc(source, func(r rune) bool { return r > unicode.MaxASCII })
	if hasNonASCII || strings.Contains(source, `\x`) {
		return "", errors.New(`the flag i is not supported together with non-ASCII characters or \x`)
	}
	return lineBreaks + foldedToASCII, nil
}

func isDifferentEscape(token string) bool {
	escaped, ok := strings.CutPrefix(token, `\`)
	if !ok || escaped == "" {
		return false
	}
	// Only general categories, such as \p{Lu}, have the same names in both.
	if name, ok := strings.CutPrefix(escaped[1:], "{"); ok && escaped[0] != 'Q' {
		return unicode.Categories[strings.TrimSuffix(name, "}")] == nil
	}
	return escaped == "v" || isDigit(escaped[0])
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
