package certname

import (
	"errors"
	"regexp"
	"strings"
)

var errReference = errors.New(`"$" does not refer to a group of the pattern; write $1 or ${name} for a group, or \$ for a dollar sign`)

// replacement is a parsed template in the syntax of Java's Matcher.replaceAll.
type replacement []piece

// piece is literal text or, if the text is empty, a reference to a group.
type piece struct {
	text  string
	group int
}

func parseReplacement(template string, groups *regexp.Regexp) (replacement, error) {
	var parsed replacement
	for template != "" {
		next, rest, err := cutPiece(template, groups)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, next)
		template = rest
	}
	return parsed, nil
}

func cutPiece(template string, groups *regexp.Regexp) (piece, string, error) {
	if body, named := strings.CutPrefix(template, "${"); named {
		name, rest, closed := strings.Cut(body, "}")
		group := groups.SubexpIndex(name)
		if !closed || group < 0 {
			return piece{}, "", errReference
		}
		return piece{group: group}, rest, nil
	}
	if digits, numbered := strings.CutPrefix(template, "$"); numbered {
		return cutGroupNumber(digits, groups.NumSubexp())
	}
	// cutSlash guarantees that a character follows each backslash.
	template = strings.TrimPrefix(template, `\`)
	return piece{text: template[:1]}, template[1:], nil
}

// cutGroupNumber takes as many digits as still name one of the pattern's groups.
func cutGroupNumber(text string, groups int) (piece, string, error) {
	if text == "" || !isDigit(text[0]) {
		return piece{}, "", errReference
	}
	group, length := 0, 0
	for length < len(text) && isDigit(text[length]) {
		longer := group*10 + int(text[length]-'0')
		if longer > groups {
			break
		}
		group = longer
		length++
	}
	if length > 0 {
		return piece{group: group}, text[length:], nil
	}
	if groups == 0 {
		return piece{}, "", errReference
	}
	// Kafka keeps a reference beyond the last group as text.
	return piece{text: "$"}, text, nil
}

func (r replacement) expand(out *strings.Builder, subject string, match []int) {
	for _, p := range r {
		if p.text != "" {
			out.WriteString(p.text)
			continue
		}
		if start, end := match[2*p.group], match[2*p.group+1]; start >= 0 {
			out.WriteString(subject[start:end])
		}
	}
}
