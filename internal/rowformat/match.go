package rowformat

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// The limits of one Criteria, which keep its tables within a process's memory.
const (
	MaxMatchValues = 1_000_000
	MaxMatchBytes  = 32 << 20
	maxMatchPaths  = 100
)

// Combine says how the conditions of Criteria combine.
type Combine uint8

// The zero value is Any, but is refused if Criteria have several conditions.
const (
	Any Combine = iota + 1
	All
)

// ErrCombine is the error for several conditions without a Combine.
var ErrCombine = errors.New("there are several conditions; choose whether all or any of them must match")

// Criteria select rows. Each path of Where is a condition, and so are Contains and Keys. Any value
// meets its condition. The values are often personal data, so they appear in no error, and Criteria
// print as "(redacted)".
type Criteria struct {
	// Where has the values of each dotted path in a JSON payload or OTLP log record. A value matches a string with
	// that text, and a number or boolean that it spells. A JSON string in quotes also matches like its text.
	Where map[string][]string
	// Contains has texts to find as whole values in any case, in the payload, key, headers and transaction ID.
	// Their outer white space counts only with Substring.
	Contains []string
	// Keys are exact keys of Kafka records.
	Keys [][]byte

	Combine Combine
	// Substring lets Contains match a part of a longer value, and the bytes of a binary row.
	Substring bool
}

const redacted = "(redacted)"

func (Criteria) String() string { return redacted }

// GoString keeps the values out of %#v.
func (Criteria) GoString() string { return redacted }

// LogValue keeps the values out of logs.
func (Criteria) LogValue() slog.Value { return slog.StringValue(redacted) }

// Empty reports whether nothing was given.
func (c Criteria) Empty() bool { return len(c.Where)+len(c.Contains)+len(c.Keys) == 0 }

// OnlyKeys reports whether all records of a key match alike.
func (c Criteria) OnlyKeys() bool { return len(c.Keys) > 0 && len(c.Where)+len(c.Contains) == 0 }

func (c Criteria) check() error {
	if c.Empty() {
		return errors.New("there is nothing to match; give a field, a text or a key")
	}
	if len(c.Where) > maxMatchPaths {
		return fmt.Errorf("where has %d paths and the limit is %d; split the request", len(c.Where), maxMatchPaths)
	}
	if conditions := len(c.Where) + min(len(c.Contains), 1) + min(len(c.Keys), 1); conditions > 1 && c.Combine == 0 {
		return ErrCombine
	}
	var size criteriaSize
	for _, path := range slices.Sorted(maps.Keys(c.Where)) {
		if path == "" || len(c.Where[path]) == 0 {
			return errors.New("where needs a field's path, such as customer.id, and at least one value")
		}
		if err := CheckPath(path); err != nil {
			return fmt.Errorf("where: %w", err)
		}
		if err := size.addTexts("where", c.Where[path]); err != nil {
			return err
		}
	}
	if err := size.addTexts("contains", c.Contains); err != nil {
		return err
	}
	if i := slices.IndexFunc(c.Contains, func(text string) bool { return trimText(text) == "" }); i >= 0 && !c.Substring {
		return fmt.Errorf("value %d of contains is only white space; remove it", i+1)
	}
	for i, key := range c.Keys {
		if err := size.add("keys", i, len(key)); err != nil {
			return err
		}
	}
	return nil
}

type criteriaSize struct{ values, bytes int }

func (s *criteriaSize) addTexts(name string, texts []string) error {
	for i, text := range texts {
		if !utf8.ValidString(text) {
			return fmt.Errorf("value %d of %s is not valid UTF-8; convert it", i+1, name)
		}
		if err := s.add(name, i, len(text)); err != nil {
			return err
		}
	}
	return nil
}

func (s *criteriaSize) add(name string, index, bytes int) error {
	if bytes == 0 {
		return fmt.Errorf("value %d of %s is empty; remove it", index+1, name)
	}
	s.values, s.bytes = s.values+1, s.bytes+bytes
	if s.values > MaxMatchValues || s.bytes > MaxMatchBytes {
		return fmt.Errorf("one request can match %d values with %d MiB in all; split the values", MaxMatchValues, MaxMatchBytes>>20)
	}
	return nil
}

// MemoryBytes estimates what a Matcher and its clones allocate for the values.
func (c Criteria) MemoryBytes() int64 {
	const (
		fixedBytes = 1 << 20
		// A value has an entry, which sorting copies once, a share of the filters, and a byte in each clone.
		valueBytes = 48
		// Decomposing accents makes a text longer.
		textFactor = 2
	)
	values, textBytes := len(c.Contains)+len(c.Keys), 0
	for _, text := range c.Contains {
		textBytes += len(text)
	}
	for _, list := range c.Where {
		values += len(list)
	}
	return fixedBytes + int64(values)*valueBytes + int64(textBytes)*textFactor
}

// Matcher is the one place that decides whether a row matches Criteria, does not match, or is uncertain.
// It takes one pass however many values they have. It is for one goroutine.
type Matcher struct {
	*matchTables

	findings   findings
	conditions []*condition
	contains   containsMatcher
	key        condition
	fields     fieldMatcher

	decode RecordDecoder // may be nil
	record topic.Record
}

// matchTables are shared between clones.
type matchTables struct {
	criteria   Criteria
	values     int
	texts      *textSet // nil without Contains
	keys       valueIndex
	paths      []*pathValues // sorted
	newDecoder func() RecordDecoder
}

// NewMatcher validates the criteria, which must not change afterwards.
func NewMatcher(c Criteria) (*Matcher, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	t, speller := &matchTables{criteria: c, values: len(c.Contains) + len(c.Keys)}, new(speller)
	if len(c.Contains) > 0 {
		t.texts = newTextSet(c.Contains, c.Substring, speller)
	}
	t.keys = newValueIndex(len(c.Keys))
	for i, key := range c.Keys {
		t.keys.add(key, i)
	}
	t.keys.sort()
	for _, path := range slices.Sorted(maps.Keys(c.Where)) {
		t.paths = append(t.paths, newPathValues(path, c.Where[path], t.values, speller))
		t.values += len(c.Where[path])
	}
	return t.newMatcher(), nil
}

func (t *matchTables) newMatcher() *Matcher {
	m := &Matcher{matchTables: t, findings: findings{byValue: make([]finding, t.values)}}
	if t.texts != nil {
		m.contains = containsMatcher{prefilter: prefilter{set: t.texts}, substring: t.criteria.Substring, casing: casing{speller: t.texts.speller}}
		m.conditions = append(m.conditions, &m.contains.condition)
	}
	if len(t.criteria.Keys) > 0 {
		m.conditions = append(m.conditions, &m.key)
	}
	for _, path := range t.paths {
		test := &fieldTest{pathValues: path}
		m.fields.searches = append(m.fields.searches, fieldSearch{path: path.path, test: test})
		m.conditions = append(m.conditions, &test.condition)
	}
	for _, c := range m.conditions {
		c.findings = &m.findings
	}
	if t.newDecoder != nil {
		m.decode = t.newDecoder()
	}
	return m
}

// Clone returns a Matcher for another goroutine. It shares the tables.
func (m *Matcher) Clone() *Matcher { return m.newMatcher() }

// SetDecoders must precede Clone. It calls newDecoder, which may be nil, once for m and once for each clone.
// Without a decoder, Avro and Protobuf records are uncertain.
func (m *Matcher) SetDecoders(newDecoder func() RecordDecoder) {
	if m.newDecoder = newDecoder; newDecoder != nil {
		m.decode = newDecoder()
	}
}

// Test tests a stored row, which may be of a topic's partition.
func (m *Matcher) Test(row *segment.Row, partition bool) Result {
	if !m.search(row, partition) {
		return Result{}
	}
	return m.takeResult(row)
}

// search returns false if the row is certainly NoMatch, as most are. Otherwise takeResult must follow.
func (m *Matcher) search(row *segment.Row, partition bool) (hasResult bool) {
	value := content{data: row.Payload, decode: m.decode}
	needsRecord := m.texts != nil || len(m.criteria.Keys) > 0
	isRecord := needsRecord && partition && m.record.Decode(row)
	if isRecord {
		m.searchKey(m.record.Key)
	}
	switch {
	case m.texts == nil:
	case isRecord:
		m.contains.searchRecord(&m.record, &value, m.decode)
	default:
		m.contains.searchContent(&value)
		m.contains.searchTxn(row.Txn)
	}
	if len(m.paths) > 0 {
		m.fields.search(&value)
	}
	return slices.ContainsFunc(m.conditions, (*condition).hasNotes)
}

// takeResult also clears the notes for the next row.
func (m *Matcher) takeResult(row *segment.Row) Result {
	result := m.combine()
	if result.Verdict == Matched && m.criteria.Combine == All && m.mayMixRecords(row.Payload) {
		result = Result{Verdict: Uncertain, Reason: reasonOTLPBatch}
	}
	if result.Verdict != NoMatch {
		result.Hits = m.findings.hitsOf(result.Verdict)
	}
	m.findings.reset()
	for _, c := range m.conditions {
		c.reset()
	}
	return result
}

func (m *Matcher) searchKey(key []byte) {
	if len(key) == 0 || len(m.criteria.Keys) == 0 {
		return
	}
	for i := range m.keys.candidates(key) {
		if bytes.Equal(m.criteria.Keys[i], key) {
			m.key.note(int32(len(m.criteria.Contains)+i), wholeValue)
		}
	}
}

func (m *Matcher) combine() (result Result) {
	for i, c := range m.conditions {
		verdict, reason := c.verdict()
		decides := verdict > result.Verdict
		if m.criteria.Combine == All {
			decides = verdict < result.Verdict
		}
		if i == 0 || decides {
			result = Result{Verdict: verdict, Reason: reason}
		}
	}
	return result
}

// mayMixRecords reports whether different records of one row can have met the conditions.
func (m *Matcher) mayMixRecords(payload []byte) bool {
	return len(m.conditions) > 1 && hasSeveralOTLPRecords(payload)
}

// ValueRef is the place of a value in Criteria.
type ValueRef struct {
	List  string // "contains", "keys" or "where"
	Path  string // for "where"
	Index int    // from 0
}

// Values counts the values. They are numbered from 0: Contains, then Keys, then Where by sorted path.
func (m *Matcher) Values() int { return m.values }

// ValueAt takes the number of a value, such as Hit.Value.
func (m *Matcher) ValueAt(value int) ValueRef {
	for _, p := range slices.Backward(m.paths) {
		if value >= p.first {
			return ValueRef{List: "where", Path: p.path, Index: value - p.first}
		}
	}
	if texts := len(m.criteria.Contains); value >= texts {
		return ValueRef{List: "keys", Index: value - texts}
	}
	return ValueRef{List: "contains", Index: value}
}

// UnseenPaths returns the paths of Criteria.Where that m and its clones have found in no row, not even one step away.
func (m *Matcher) UnseenPaths() (paths []string) {
	for _, p := range m.paths {
		if !p.seen.Load() {
			paths = append(paths, p.path)
		}
	}
	return paths
}
