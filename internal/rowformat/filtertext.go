package rowformat

import (
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/otlp/otlprow"
	"github.com/strandline/strandline/segment"
)

// rowSearch finds a Filter's text anywhere in a row. It is for one goroutine.
type rowSearch struct {
	textMatcher
	// OTLP rows are decoded only for a text that they can show without storing it. One such as 4711 or ace
	// is sought only in values, so that it matches no time and no label such as trace_id.
	isScalar, spansFields bool

	record   topic.Record
	rendered []byte
}

func newRowSearch(text string) *rowSearch {
	s := &rowSearch{textMatcher: newTextMatcher(text)}
	s.isScalar = otlprow.MayBeScalar(string(s.text))
	s.spansFields = !s.isScalar && otlprow.MaySpanFields(text)
	return s
}

func (s *rowSearch) clone() *rowSearch {
	return &rowSearch{textMatcher: textMatcher{text: s.text, probe: s.probe}, isScalar: s.isScalar, spansFields: s.spansFields}
}

// rowContains takes a stored row, or one whose attributes are explicit. A header is searched as "key: value".
func (s *rowSearch) rowContains(row *segment.Row, partition bool) bool {
	if len(row.Txn) == 0 {
		return s.payloadContains(row.Payload)
	}
	if isStoredRecord := partition && s.record.Decode(row); !isStoredRecord {
		s.record, _ = topic.FromExplicit(*row)
	}
	for _, h := range s.record.Headers {
		s.rendered = append(append(append(s.rendered[:0], h.Key...), ": "...), h.Value...)
		if s.match(s.rendered) {
			return true
		}
	}
	return s.payloadContains(s.record.Value) || s.match(s.record.Key) || s.match(s.record.Txn)
}

func (s *rowSearch) payloadContains(payload []byte) bool {
	if s.match(payload) {
		return true
	}
	if !s.isScalar && !s.spansFields {
		return false
	}
	for record := range otlprow.AllRecords(payload) {
		if s.isScalar {
			s.rendered = record.AppendScalars(s.rendered[:0])
		} else {
			s.rendered = record.AppendFullLine(s.rendered[:0])
		}
		if s.match(s.rendered) {
			return true
		}
	}
	return false
}
