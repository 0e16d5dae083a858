package rowformat

import (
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

// Criteria select the rows that match any of their values. The values are often personal data, so
// they appear in no error, and Criteria print as "(redacted)".
type Criteria struct {
	// Where has the values of each dotted path in a JSON payload or OTLP log record. A value matches a string with
	// that text, and a number or boolean that it spells. A JSON string in quotes also matches like its text.
	Where map[string][]string
	// Contains has texts to find in any case, in the payload, key, headers and transaction ID.
	Contains []string
	// Keys are exact keys of Kafka records.
	Keys [][]byte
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

// Matcher tests rows against Criteria, in one pass however many values they have. It is for one goroutine.
type Matcher struct {
	fields fieldMatcher
	texts  textMatcher
	otlp   renderedMatcher
	keys   map[string]struct{}

	record topic.Record
	header []byte
}

// NewMatcher validates the criteria.
func NewMatcher(c Criteria) (*Matcher, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	m := &Matcher{fields: newFieldMatcher(c.Where), texts: textMatcher{set: newTextSet(c.Contains)}, keys: make(map[string]struct{}, len(c.Keys))}
	m.otlp = newRenderedMatcher(c.Contains)
	for _, key := range c.Keys {
		m.keys[string(key)] = struct{}{}
	}
	return m, nil
}

// Clone returns a Matcher for another goroutine. It shares the tables.
func (m *Matcher) Clone() *Matcher {
	return &Matcher{fields: m.fields.clone(), texts: textMatcher{set: m.texts.set}, otlp: m.otlp.clone(), keys: m.keys}
}

// Match tests a stored row, which may be of a topic's partition. An error means that it cannot tell,
// and quotes nothing of the row.
func (m *Matcher) Match(row *segment.Row, partition bool) (bool, error) {
	if m.texts.set != nil || len(m.keys) > 0 {
		if isRecord := partition && m.record.Decode(row); !isRecord {
			m.record = topic.Native(*row)
		}
		if _, hasKey := m.keys[string(m.record.Key)]; hasKey || m.RecordContains(&m.record) {
			return true, nil
		}
	}
	return m.fields.match(row.Payload, partition)
}

// UnseenPaths returns the paths of Criteria.Where that m and its clones have found in no row.
// They do not look at the fields of a row that matches by text or key.
func (m *Matcher) UnseenPaths() (paths []string) {
	for _, s := range m.fields.searches {
		if !s.test.seen.Load() {
			paths = append(paths, s.path)
		}
	}
	slices.Sort(paths)
	return paths
}

// RecordContains reports whether any part of a record has one of Criteria.Contains. A header is
// searched as "key: value".
func (m *Matcher) RecordContains(r *topic.Record) bool {
	if m.texts.set == nil {
		return false
	}
	for _, h := range r.Headers {
		m.header = append(append(append(m.header[:0], h.Key...), ": "...), h.Value...)
		if m.Contains(m.header) {
			return true
		}
	}
	return m.payloadContains(r.Value) || m.Contains(r.Key) || m.Contains(r.Txn)
}

func (m *Matcher) payloadContains(payload []byte) bool {
	return m.Contains(payload) || m.otlp.match(payload)
}

// Contains reports whether data has one of Criteria.Contains, as it is or with JSON's escapes.
func (m *Matcher) Contains(data []byte) bool { return m.texts.match(data) }
