package rowformat

import (
	"fmt"
	"sync/atomic"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/otlp/otlprow"
	"github.com/strandline/strandline/segment"
)

// MaxFilterBytes limits the text of a Filter, which travels in a URL.
const MaxFilterBytes = 1024

// ErrFilterText is the error for a text that a Filter cannot have.
var ErrFilterText = fmt.Errorf("use 1 to %d bytes of UTF-8 text", MaxFilterBytes)

// Filter selects the rows of one read by a text and a severity. A row must have both, if both are
// given. It is safe for concurrent use.
type Filter struct {
	text       *rowSearch       // nil matches every row
	least      otlprow.Severity // 0 matches every row
	noSeverity atomic.Bool
}

// NewFilter returns nil if both arguments are empty. Its error is ErrFilterText, or is about the severity.
func NewFilter(contains, severity string) (_ *Filter, err error) {
	if contains == "" && severity == "" {
		return nil, nil
	}
	if len(contains) > MaxFilterBytes || !utf8.ValidString(contains) {
		return nil, ErrFilterText
	}
	f := new(Filter)
	if contains != "" {
		f.text = newRowSearch(contains)
	}
	if severity != "" {
		if f.least, err = otlprow.ParseSeverity(severity); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// NoSeverity reports whether the filter has omitted a row for having no severity at all, which
// includes every row that is not an OTLP log record. A nil Filter has not.
func (f *Filter) NoSeverity() bool { return f != nil && f.noSeverity.Load() }

// NewMatch returns a test for one goroutine. partition means that the row is of a topic's partition.
func (f *Filter) NewMatch() func(row *segment.Row, partition bool) bool {
	if f.text == nil {
		return func(row *segment.Row, _ bool) bool { return f.hasSeverity(row.Payload) }
	}
	text := f.text.clone()
	return func(row *segment.Row, partition bool) bool {
		return text.rowContains(row, partition) && f.hasSeverity(row.Payload)
	}
}

// MatchDecoded tests a row that did not match by a text that was decoded from it. Unlike the
// other methods, it is for one goroutine.
func (f *Filter) MatchDecoded(row *segment.Row, decoded string) bool {
	return f.text != nil && f.text.match([]byte(decoded)) && f.hasSeverity(row.Payload)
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
