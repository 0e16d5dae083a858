package rowformat

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/otlp/otlprow"
	"github.com/strandline/strandline/segment"
)

// These limit a Filter, which travels in a URL.
const (
	MaxFilterBytes      = 1024
	maxFilterWhereBytes = 4096
)

// FilterOptions are the conditions of a read. A row must meet each that is given.
type FilterOptions struct {
	// Contains is a substring, unlike Criteria.Contains.
	Contains string
	Severity string
	// Where is Criteria.Where. Several paths need All or Any.
	Where    map[string][]string
	All, Any bool
}

// FilterError is the error of NewFilter.
type FilterError struct {
	Option string // "contains", "severity" or "where"
	Err    error
}

func (e *FilterError) Error() string { return e.Option + ": " + e.Err.Error() }
func (e *FilterError) Unwrap() error { return e.Err }

// ErrFilterText is the error for a text that a Filter cannot have.
var ErrFilterText = fmt.Errorf("use 1 to %d bytes of UTF-8 text", MaxFilterBytes)

// Filter selects the rows of one read. It is safe for concurrent use.
type Filter struct {
	text   *rowSearch       // nil matches every row
	least  otlprow.Severity // 0 matches every row
	fields *Matcher         // nil matches every row

	noSeverity, uncertain atomic.Bool
}

// NewFilter returns nil if there is no condition.
func NewFilter(o FilterOptions) (_ *Filter, err error) {
	if o.Contains == "" && o.Severity == "" && len(o.Where) == 0 && !o.All && !o.Any {
		return nil, nil
	}
	if len(o.Contains) > MaxFilterBytes || !utf8.ValidString(o.Contains) {
		return nil, &FilterError{"contains", ErrFilterText}
	}
	f := new(Filter)
	if o.Contains != "" {
		f.text = newRowSearch(o.Contains)
	}
	if o.Severity != "" {
		if f.least, err = otlprow.ParseSeverity(o.Severity); err != nil {
			return nil, &FilterError{"severity", err}
		}
	}
	if f.fields, err = o.fieldMatcher(); err != nil {
		return nil, &FilterError{"where", err}
	}
	return f, nil
}

func (o *FilterOptions) fieldMatcher() (*Matcher, error) {
	c, size := Criteria{Where: o.Where}, 0
	for path, values := range o.Where {
		for _, value := range values {
			size += len(path) + len(value)
		}
	}
	switch {
	case size > maxFilterWhereBytes:
		return nil, fmt.Errorf("the paths and values have %d bytes, and a read takes %d; split the read", size, maxFilterWhereBytes)
	case o.All && o.Any:
		return nil, errors.New("choose all or any, not both")
	case o.All:
		c.Combine = All
	case o.Any:
		c.Combine = Any
	}
	if len(o.Where) > 0 {
		return NewMatcher(c)
	}
	if c.Combine != 0 {
		return nil, errors.New("all and any combine fields, but none is given; name one, such as customer.id=42")
	}
	return nil, nil
}

// ParseWhere reads conditions of the form PATH=VALUE. Its errors quote none of them.
func ParseWhere(conditions []string) (map[string][]string, error) {
	where := map[string][]string{}
	for _, text := range conditions {
		path, value, _ := strings.Cut(text, "=")
		if path == "" || value == "" {
			return nil, errors.New("takes PATH=VALUE, such as customer.id=42, and neither can be empty")
		}
		// Any of these would match nothing, which looks like an answer.
		isQuery := strings.HasPrefix(path, ".") || strings.HasPrefix(path, "$.") || strings.ContainsAny(path[len(path)-1:], "!<>~")
		if isQuery || strings.TrimSpace(path) != path {
			return nil, errors.New("tests only equality, of a plain dotted path; write it like customer.id=42")
		}
		where[path] = append(where[path], value)
	}
	return where, nil
}

// HasFields reports whether the filter, which may be nil, has a use for SetDecoders.
func (f *Filter) HasFields() bool { return f != nil && f.fields != nil }

// SetDecoders is Matcher.SetDecoders for the fields. It must precede NewMatch.
func (f *Filter) SetDecoders(newDecoder func() RecordDecoder) { f.fields.SetDecoders(newDecoder) }

// NoSeverity reports whether the filter has omitted a row for having no severity at all, which
// includes every row that is not an OTLP log record. A nil Filter has not.
func (f *Filter) NoSeverity() bool { return f != nil && f.noSeverity.Load() }

// Uncertain reports whether the filter has omitted a row whose fields may match. A nil Filter has not.
func (f *Filter) Uncertain() bool { return f != nil && f.uncertain.Load() }

// NewMatch returns a test for one goroutine. partition means that the row is of a topic's partition.
func (f *Filter) NewMatch() func(row *segment.Row, partition bool) bool {
	var text *rowSearch
	if f.text != nil {
		text = f.text.clone()
	}
	var fields *Matcher
	if f.fields != nil {
		fields = f.fields.Clone()
	}
	return func(row *segment.Row, partition bool) bool {
		return (text == nil || text.rowContains(row, partition)) && f.hasSeverity(row.Payload) && f.hasFields(fields, row)
	}
}

// MatchDecoded tests a row that did not match by a text that was decoded from it. Unlike the
// other methods, it is for one goroutine.
func (f *Filter) MatchDecoded(row *segment.Row, decoded string) bool {
	return f.text != nil && f.text.match([]byte(decoded)) && f.hasSeverity(row.Payload) && f.hasFields(f.fields, row)
}

// hasFields is the last test, so that a row is uncertain only if it meets the other conditions.
func (f *Filter) hasFields(fields *Matcher, row *segment.Row) bool {
	if fields == nil {
		return true
	}
	verdict := fields.Test(row, false).Verdict // fields are in the payload, which is alike in a partition
	if verdict == Uncertain && !f.uncertain.Load() {
		f.uncertain.Store(true)
	}
	return verdict == Matched
}

func (f *Filter) hasSeverity(payload []byte) bool {
	if f.least == 0 || otlprow.HasSeverity(payload, f.least) {
		return true
	}
	if !f.noSeverity.Load() && otlprow.LacksSeverity(payload) {
		f.noSeverity.Store(true)
	}
	return false
}
