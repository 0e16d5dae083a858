package rowformat

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/otlp/otlprow"
)

// looksLikeOTLP saves parsing most other rows. A short OTLP row can lack the bytes that mark binary data.
func looksLikeOTLP(data []byte, kind dataKind) bool {
	return kind == binaryData || byteAt(data, 0) == '\n'
}

func hasSeveralOTLPRecords(payload []byte) bool {
	records := 0
	for range otlprow.AllRecords(payload) {
		records++
	}
	return records > 1
}

// searchOTLP reports whether the payload is OTLP logs. It decodes them only for the values that can occur in them.
func (m *containsMatcher) searchOTLP(payload []byte) bool {
	inText := m.mayHave(payload)
	if !inText && !m.set.hasScalar && !m.set.spansFields {
		return otlprow.IsLogs(payload)
	}
	isOTLP := false
	for record := range otlprow.AllRecords(payload) {
		isOTLP = true
		if inText {
			m.searchOTLPTexts(&record)
		}
		if m.set.hasScalar {
			if m.rendered = record.AppendScalars(m.rendered[:0]); m.mayHave(m.rendered) {
				m.searchText(m.rendered, inValue)
			}
		}
		if m.set.spansFields {
			if m.rendered = record.AppendFullLine(m.rendered[:0]); m.mayHave(m.rendered) {
				m.searchText(m.rendered, acrossOTLPFields)
			}
		}
	}
	return isOTLP
}

func (m *containsMatcher) searchOTLPTexts(r *otlprow.Record) {
	for name, text := range r.Texts {
		m.searchText(name, inFieldName)
		if kindOf(text) == binaryData {
			m.searchText(text, inBinary)
		} else {
			m.searchValue(text, placeOfValue(name), 0)
		}
	}
	if r.Resource.HasEntities {
		m.rendered = r.Resource.AppendEntitiesJSON(m.rendered[:0])
		m.searchText(m.rendered, inRemainder)
	}
}

// searchOTLP reports whether the payload is OTLP logs. Their parts are named like the columns of an export.
func (m *fieldMatcher) searchOTLP(payload []byte) bool {
	isOTLP := false
	for r := range otlprow.AllRecords(payload) {
		isOTLP = true
		m.searchColumn("attributes", r.Attributes.AppendJSON(m.object[:0]))
		m.searchColumn("resource", r.Resource.Attributes.AppendJSON(m.object[:0]))
		m.searchColumn("scope_attributes", r.Scope.Attributes.AppendJSON(m.object[:0]))
		m.searchColumn("trace_id", append(hex.AppendEncode(append(m.object[:0], '"'), r.TraceID), '"'))
		m.searchColumn("span_id", append(hex.AppendEncode(append(m.object[:0], '"'), r.SpanID), '"'))
		m.searchBody(r.Body)
	}
	if isOTLP && !slices.ContainsFunc(m.searches, func(s fieldSearch) bool { return isOTLPPath(s.path) }) {
		m.doubtAll(reasonOTLPPath)
	}
	return isOTLP
}

// searchBody searches a body that is JSON text twice, as a string and as its value.
func (m *fieldMatcher) searchBody(body otlprow.Value) {
	m.searchColumn("body", body.AppendJSON(m.object[:0]))
	text := body.Bytes()
	if text = text[spaceEnd(text, 0):]; len(text) == 0 {
		return
	}
	if validJSON(text) {
		m.searchColumn("body", append(m.object[:0], bytes.TrimSpace(text)...))
		return
	}
	for _, s := range m.searches {
		if strings.HasPrefix(s.path, "body.") {
			s.test.doubt = reasonOTLPBody
		}
	}
}

// searchColumn takes JSON that was appended to m.object. The same key in another column is one step away.
func (m *fieldMatcher) searchColumn(column string, value []byte) {
	m.object = value
	for _, s := range m.searches {
		wanted, key, _ := strings.Cut(s.path, ".")
		if !isOTLPPath(s.path) {
			wanted, key = "", s.path
		}
		switch {
		case wanted == column:
			s.test.searchAt(key, value)
		case key != "" && value[0] == '{':
			s.test.searchStepAway(key, value)
		}
	}
}

// isOTLPPath reports whether a path starts with one of the columns.
func isOTLPPath(path string) bool {
	switch column, _, nested := strings.Cut(path, "."); column {
	case "attributes", "resource", "scope_attributes":
		return nested
	case "trace_id", "span_id":
		return !nested
	default:
		return column == "body"
	}
}
