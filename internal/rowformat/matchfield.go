package rowformat

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
)

var errNotJSON = errors.New(reasonNotJSON)

// maxSteps bounds the arrays, unions and strings of JSON between a row and a field, because each is scanned again.
const maxSteps = 16

// fieldMatcher is the part of a Matcher for Criteria.Where.
type fieldMatcher struct {
	searches []fieldSearch
	shapes   rowShapes
	object   []byte // a part of an OTLP record as JSON
}

// fieldTest receives every value that a path can mean, including those of duplicate keys.
type fieldTest struct {
	condition
	*pathValues
	// steps is how far the current value is from the place that the path names.
	steps int
	// inOtherCase means that a name on the way to the current value differs from the path in case.
	inOtherCase bool
	// offered waits until the object has proved to be valid.
	offered []offeredMember
	// reached has the first byte of each string, number or literal that the path names exactly.
	// reachedIndirectly means that it also led to something else. Both are for rowShapes.
	reached           []*byte
	reachedIndirectly bool

	fieldKey, valueKey, text, loose []byte
}

type offeredMember struct{ name, value []byte }

func (m *fieldMatcher) search(c *content) {
	if m.searchJSON(trimBOM(c.data)) {
		return
	}
	kind := kindOf(c.data)
	if looksLikeOTLP(c.data, kind) && m.searchOTLP(c.data) {
		return
	}
	text, failure := c.unframed()
	switch {
	case text != nil && m.searchJSON(text):
	case failure != "":
		m.doubtAll(failure)
	case kind == binaryData:
		m.doubtAll(reasonBinary)
	default:
		m.doubtAll(reasonNotJSON)
	}
}

func (m *fieldMatcher) doubtAll(reason string) {
	for i := range m.searches {
		m.searches[i].test.doubt = reason
	}
}

// searchJSON reports whether text is JSON or empty.
func (m *fieldMatcher) searchJSON(text []byte) bool {
	if m.shapes.search(text) {
		return true
	}
	for i := range m.searches {
		t := m.searches[i].test
		t.offered, t.reached, t.reachedIndirectly = t.offered[:0], t.reached[:0], false
	}
	hasEscapes := hasBackslash(text)
	isObject := scanObject(text, m.searches)
	text = text[spaceEnd(text, 0):]
	if !isObject && !validJSON(text) {
		return len(text) == 0
	}
	isWrapped := !isObject || startsWithTypeName(text)
	for i := range m.searches {
		t := m.searches[i].test
		for _, member := range t.offered {
			t.searchMember(t.path, member.name, member.value)
		}
		if isWrapped {
			t.searchInside(t.path, text)
		}
		if hasEscapes {
			t.searchStrings(text)
		}
	}
	if isObject && !hasEscapes {
		m.shapes.learn(text, m.searches)
	}
	return true
}

// startsWithTypeName reports whether an object may be a union of named types, as {"com.shop.Order":{}} is.
func startsWithTypeName(object []byte) bool {
	start := spaceEnd(object, 1)
	if object[start] != '"' {
		return false
	}
	end := stringEnd(object, start)
	if object[afterPunctuation(object, end, ':')] != '{' {
		return false
	}
	name := object[start+1 : end-1]
	return bytes.IndexByte(name, '.') >= 0 || 'A' <= byteAt(name, 0) && name[0] <= 'Z'
}

// offer takes a member of the row's object.
func (t *fieldTest) offer(name, value []byte) {
	if startsPathInAnyCase(name, t.path) {
		t.offered = append(t.offered, offeredMember{name, value})
	}
}

func startsPath(name []byte, path string) bool {
	n := len(name)
	return n <= len(path) && string(name) == path[:n] && (n == len(path) || path[n] == '.')
}

func startsPathInAnyCase(name []byte, path string) bool {
	n := len(name)
	return (n == len(path) || n < len(path) && path[n] == '.') && (string(name) == path[:n] || bytes.EqualFold(name, []byte(path[:n])))
}

func (t *fieldTest) searchMember(path string, name, value []byte) {
	rest := path[min(len(name)+1, len(path)):]
	switch {
	case startsPath(name, path):
		t.searchAt(rest, value)
	case startsPathInAnyCase(name, path):
		before := t.inOtherCase
		t.inOtherCase = true
		t.searchStepAway(rest, value)
		t.inOtherCase = before
	}
}

// searchAt seeks the rest of the path, which may be empty, in a valid JSON value.
func (t *fieldTest) searchAt(path string, value []byte) {
	switch {
	case path == "":
		t.noteSeen()
		hasChildren := value[0] == '{' || value[0] == '['
		t.reached = append(t.reached, &value[0])
		t.reachedIndirectly = t.reachedIndirectly || hasChildren || t.steps > 0
		if hasChildren {
			t.compareChildren(value)
			return
		}
		t.compare(value)
	case value[0] == '{':
		for name, inner, rest := nextMember(value); inner != nil; name, inner, rest = nextMember(rest) {
			t.searchMember(path, name, inner)
		}
	}
	t.searchInside(path, value)
}

// searchScalar is searchAt for a string, number or literal that the path names exactly, and has named in an earlier row.
func (t *fieldTest) searchScalar(value []byte) {
	t.compare(value)
	if value[0] == '"' {
		t.searchInside("", value)
	}
}

// compareChildren compares every name and value in an object or an array.
func (t *fieldTest) compareChildren(value []byte) {
	t.steps++
	for start, end := range scalars(value) {
		t.compare(value[start:end])
	}
	t.steps--
}

// searchInside goes one step into an array, a union, or a string of JSON.
func (t *fieldTest) searchInside(path string, value []byte) {
	switch value[0] {
	case '[':
		for element := range Elements(value) {
			t.searchStepAway(path, element)
		}
	case '{':
		name, inner, rest := nextMember(value)
		if inner == nil || startsPath(name, path) {
			return
		}
		if isUnion := rest[spaceEnd(rest, 0)] == '}'; isUnion {
			t.searchStepAway(path, inner)
		}
	case '"':
		if !mayHoldJSON(value) {
			return
		}
		quoted := value[:stringLen(value)]
		if needsName := path != ""; needsName && !hasBackslash(quoted) {
			return
		}
		if text := unquote(quoted); isJSONDocument(text) {
			t.searchStepAway(path, bytes.TrimSpace(text))
		}
	}
}

// mayHoldJSON takes text that starts with a string.
func mayHoldJSON(quoted []byte) bool {
	first := byteAt(quoted, spaceEnd(quoted, 1))
	return first == '{' || first == '[' || first == '\\'
}

func (t *fieldTest) searchStepAway(path string, value []byte) {
	if t.steps == maxSteps {
		t.doubt = reasonTooDeep
		return
	}
	t.steps++
	t.searchAt(path, value)
	t.steps--
}

// searchStrings seeks the whole path in each string of JSON, such as the message in an envelope.
func (t *fieldTest) searchStrings(text []byte) {
	if lastName := t.path[strings.LastIndexByte(t.path, '.')+1:]; !hasBeforeBackslash(text, lastName) {
		return
	}
	for at := bytes.IndexByte(text, '"'); at >= 0; at = bytes.IndexByte(text, '"') {
		quoted := text[at : at+stringLen(text[at:])]
		t.searchInside(t.path, quoted)
		text = text[at+len(quoted):]
	}
}

// hasBeforeBackslash finds a name in any case, as JSON inside a string has it.
func hasBeforeBackslash(text []byte, name string) bool {
	for at := indexOrEnd(text, 0, '\\'); at < len(text); at = indexOrEnd(text, at+1, '\\') {
		if at >= len(name) && bytes.EqualFold(text[at-len(name):at], []byte(name)) {
			return true
		}
	}
	return false
}

// noteSeen writes only once, so that goroutines do not contend for the flag. A path that rows have only in another case is mistyped.
func (t *fieldTest) noteSeen() {
	if !t.inOtherCase && !t.seen.Load() {
		t.seen.Store(true)
	}
}

// maxZeros is the most that appendDecimal writes without an exponent.
const maxZeros = 20

// appendDecimal appends one spelling for all JSON numbers of equal value. A float would confuse IDs above 2^53.
// For the usual integer that spelling is its own.
func appendDecimal(dst, number []byte) []byte {
	if len(number) <= maxZeros && !slices.ContainsFunc(number, func(c byte) bool { return c-'0' > 9 }) {
		return append(dst, number...)
	}
	mantissa, exponent := number, int64(0)
	var hugeExponent error
	if at := bytes.IndexAny(number, "eE"); at >= 0 {
		mantissa = number[:at]
		exponent, hugeExponent = strconv.ParseInt(string(number[at+1:]), 10, 48)
	}
	start := len(dst)
	if mantissa[0] == '-' {
		dst, mantissa = append(dst, '-'), mantissa[1:]
	}
	firstDigit, inFraction := len(dst), false
	for _, c := range mantissa {
		if c == '.' {
			inFraction = true
			continue
		}
		if inFraction {
			exponent--
		}
		if c != '0' || len(dst) > firstDigit {
			dst = append(dst, c)
		}
	}
	if len(dst) == firstDigit {
		return append(dst[:start], '0')
	}
	if hugeExponent != nil {
		return append(dst[:start], number...) // it matches only as it is written
	}
	for dst[len(dst)-1] == '0' {
		dst = dst[:len(dst)-1]
		exponent++
	}
	if exponent < 0 || exponent > maxZeros {
		return strconv.AppendInt(append(dst, 'e'), exponent, 10)
	}
	for range exponent {
		dst = append(dst, '0')
	}
	return dst
}
