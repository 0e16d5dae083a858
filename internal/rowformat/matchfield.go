package rowformat

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
)

var (
	errNotJSON = errors.New("the payload is not valid JSON")
	errArray   = errors.New("the field is an array or inside one")
)

// spelling is what a value of Criteria.Where can match.
type spelling uint8

const (
	asString spelling = 1 << iota
	asLiteral
)

// fieldMatcher is the part of a Matcher for Criteria.Where.
type fieldMatcher struct {
	searches []fieldSearch
	object   []byte // an OTLP record as JSON
}

// fieldTest receives every value that a path can mean, including those of duplicate keys.
type fieldTest struct {
	wanted map[string]spelling // shared between clones
	seen   *atomic.Bool        // likewise; some row had the field

	matched, sawArray bool
	number            []byte
}

func newFieldMatcher(where map[string][]string) (m fieldMatcher) {
	var number []byte
	for path, values := range where {
		wanted := make(map[string]spelling, len(values))
		for _, value := range withUnquoted(values) {
			wanted[value] |= asString
			literal := value
			if text := []byte(value); numberEnd(text, 0) == len(text) {
				if number = appendDecimal(number[:0], text); string(number) != value {
					literal = string(number)
				}
			} else if value != "true" && value != "false" {
				continue
			}
			wanted[literal] |= asLiteral
		}
		m.searches = append(m.searches, fieldSearch{path: path, test: &fieldTest{wanted: wanted, seen: new(atomic.Bool)}})
	}
	return m
}

// withUnquoted adds the text of each value that is a JSON string, as jq or a CSV export writes it.
// It never adds the empty text, which is refused as a value.
func withUnquoted(values []string) []string {
	all := slices.Clip(values)
	for _, value := range values {
		if len(value) <= len(`""`) || value[0] != '"' || value[len(value)-1] != '"' {
			continue
		}
		if quoted := []byte(value); validJSON(quoted) {
			all = append(all, string(unquote(quoted)))
		}
	}
	return all
}

func (m *fieldMatcher) clone() (c fieldMatcher) {
	for _, s := range m.searches {
		c.searches = append(c.searches, fieldSearch{path: s.path, test: &fieldTest{wanted: s.test.wanted, seen: s.test.seen}})
	}
	return c
}

func (m *fieldMatcher) match(payload []byte, partition bool) (bool, error) {
	if len(m.searches) == 0 {
		return false, nil
	}
	m.reset()
	if partition {
		payload = withoutSchemaID(payload)
	}
	if !scanObject(payload, m.searches) {
		m.reset() // the scan may have offered the start of a broken object
		return m.matchOTLP(payload)
	}
	return m.result()
}

func (m *fieldMatcher) reset() {
	for i := range m.searches {
		test := m.searches[i].test
		test.matched, test.sawArray = false, false
	}
}

// result sums up the objects that were scanned since the last reset.
func (m *fieldMatcher) result() (bool, error) {
	var doubt error
	for i := range m.searches {
		test := m.searches[i].test
		if test.matched {
			return true, nil
		}
		if test.sawArray {
			doubt = errArray
		}
	}
	return false, doubt
}

// withoutSchemaID removes what a schema registry's serializer puts before a JSON object.
func withoutSchemaID(value []byte) []byte {
	const framingBytes = 5
	if len(value) > framingBytes && value[0] == 0 && value[framingBytes] == '{' {
		return value[framingBytes:]
	}
	return value
}

// checkFieldless returns nil if a payload that is no JSON object certainly has no field.
func checkFieldless(payload []byte) error {
	payload = payload[spaceEnd(payload, 0):]
	switch {
	case len(payload) == 0:
		return nil
	case !validJSON(payload):
		return errNotJSON
	case hasElements(payload):
		return errArray
	}
	return nil
}

func hasElements(value []byte) bool { return value[0] == '[' && value[spaceEnd(value, 1)] != ']' }

// offer takes a member of an object in which path is sought.
func (t *fieldTest) offer(path string, name, value []byte) {
	n := len(name)
	onPath := n <= len(path) && string(name) == path[:n] && (n == len(path) || path[n] == '.')
	switch {
	case !onPath:
	case hasElements(value):
		t.noteSeen()
		t.sawArray = true
	case n == len(path):
		t.noteSeen()
		t.matched = t.matched || t.wants(value)
	case value[0] == '{':
		for name, inner, rest := nextMember(value); inner != nil; name, inner, rest = nextMember(rest) {
			t.offer(path[n+1:], name, inner)
		}
	}
}

// noteSeen writes only once, so that goroutines do not contend for the flag.
func (t *fieldTest) noteSeen() {
	if !t.seen.Load() {
		t.seen.Store(true)
	}
}

func (t *fieldTest) wants(value []byte) bool {
	switch value[0] {
	case '"':
		return t.wanted[string(unquote(value))]&asString != 0
	case 't', 'f':
		return t.wanted[string(value)]&asLiteral != 0
	case '{', '[', 'n':
		return false
	}
	t.number = appendDecimal(t.number[:0], value)
	return t.wanted[string(t.number)]&asLiteral != 0
}

// appendDecimal appends one spelling for all JSON numbers of equal value. A float would confuse IDs above 2^53.
// For the usual integer that spelling is its own.
func appendDecimal(dst, number []byte) []byte {
	const maxZeros = 20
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
