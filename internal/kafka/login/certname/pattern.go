package certname

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// pattern runs a regular expression as Java's Matcher does.
type pattern struct {
	whole *regexp.Regexp // matches a whole subject
	first *regexp.Regexp // finds the first match, as group 1
	later *regexp.Regexp // like first, after one character of context for ^ and \b

	// ambiguous holds the characters that Java and Go would match differently.
	// A subject with one is refused, because it might get another user's name.
	ambiguous string
}

func compilePattern(source string) (*pattern, error) {
	if _, err := regexp.Compile(source); err != nil {
		return nil, err
	}
	ambiguous, err := checkDialect(source)
	if err != nil {
		return nil, err
	}
	p := &pattern{ambiguous: ambiguous}
	if p.whole, err = regexp.Compile(`\A(?:` + source + `)\z`); err != nil {
		return nil, err
	}
	if p.first, err = regexp.Compile(`(` + source + `)`); err != nil {
		return nil, err
	}
	if p.later, err = regexp.Compile(`(?s:.)(` + source + `)`); err != nil {
		return nil, err
	}
	return p, nil
}

// replaceAll differs from regexp's in one way: like Java, it also replaces an
// empty match that directly follows another match.
func (p *pattern) replaceAll(subject string, with replacement) string {
	var out strings.Builder
	copied := 0
	for from := 0; from <= len(subject); {
		match := p.find(subject, from)
		if match == nil {
			break
		}
		start, end := match[0], match[1]
		out.WriteString(subject[copied:start])
		with.expand(&out, subject, match)
		copied, from = end, end
		if start == end {
			_, width := utf8.DecodeRuneInString(subject[end:])
			from += max(width, 1)
		}
	}
	return out.String() + subject[copied:]
}

// find returns the submatch indexes of the first match at or after from, or nil.
func (p *pattern) find(subject string, from int) []int {
	finder, offset := p.first, 0
	if from > 0 {
		_, width := utf8.DecodeLastRuneInString(subject[:from])
		finder, offset = p.later, from-width
	}
	match := finder.FindStringSubmatchIndex(subject[offset:])
	if match == nil {
		return nil
	}
	for i, index := range match {
		if index >= 0 {
			match[i] += offset
		}
	}
	return match[2:]
}
