package rowformat

import (
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/otlp/otlprow"
)

var (
	errOTLPPath    = errors.New("the row is an OTLP log record; use a path such as attributes.user.id, resource.host.name or body.user")
	errBodyNotJSON = errors.New("the body of the OTLP log record is neither a map nor valid JSON")
)

// renderedMatcher finds texts in what an OTLP row shows but does not store as text. It decodes
// rows only for the texts that can occur there.
type renderedMatcher struct {
	// A text such as 4711 or ace is sought only in values, so that it matches no time and no label such as trace_id.
	scalars, lines textMatcher
	rendered       []byte
}

func newRenderedMatcher(texts []string) renderedMatcher {
	var scalars, lines []string
	var folded []byte
	for _, text := range texts {
		folded = appendFolded(folded[:0], []byte(text))
		if otlprow.MayBeScalar(string(folded)) {
			scalars = append(scalars, text)
		} else if otlprow.MaySpanFields(text) {
			lines = append(lines, text)
		}
	}
	return renderedMatcher{scalars: textMatcher{set: newTextSet(scalars)}, lines: textMatcher{set: newTextSet(lines)}}
}

func (m *renderedMatcher) clone() renderedMatcher {
	return renderedMatcher{scalars: textMatcher{set: m.scalars.set}, lines: textMatcher{set: m.lines.set}}
}

func (m *renderedMatcher) match(payload []byte) bool {
	if m.scalars.set == nil && m.lines.set == nil {
		return false
	}
	for record := range otlprow.AllRecords(payload) {
		if m.scalars.set != nil {
			if m.rendered = record.AppendScalars(m.rendered[:0]); m.scalars.match(m.rendered) {
				return true
			}
		}
		if m.lines.set != nil {
			if m.rendered = record.AppendFullLine(m.rendered[:0]); m.lines.match(m.rendered) {
				return true
			}
		}
	}
	return false
}

// matchOTLP is match for a payload that is no JSON object.
func (m *fieldMatcher) matchOTLP(payload []byte) (bool, error) {
	var doubt error
	isOTLP := false
	for record := range otlprow.AllRecords(payload) {
		if !slices.ContainsFunc(m.searches, func(s fieldSearch) bool { return isOTLPPath(s.path) }) {
			return false, errOTLPPath
		}
		isOTLP = true
		m.object = appendOTLPObject(m.object[:0], &record)
		if !scanObject(m.object, m.searches) {
			doubt = errNotJSON
		}
		seeksInBody := slices.ContainsFunc(m.searches, func(s fieldSearch) bool { return strings.HasPrefix(s.path, "body.") })
		if seeksInBody && errors.Is(checkFieldless(record.Body.Bytes()), errNotJSON) {
			doubt = errBodyNotJSON
		}
	}
	if !isOTLP {
		return false, checkFieldless(payload)
	}
	if matched, err := m.result(); matched || err != nil {
		return matched, err
	}
	return false, doubt
}

// isOTLPPath reports whether a path can be in the result of appendOTLPObject.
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

// appendOTLPObject names a record's parts like the columns of an export. A body that is JSON text
// appears twice, as a string and as its value.
func appendOTLPObject(dst []byte, r *otlprow.Record) []byte {
	dst = r.Attributes.AppendJSON(append(dst, `{"attributes":`...))
	dst = r.Resource.Attributes.AppendJSON(append(dst, `,"resource":`...))
	dst = r.Scope.Attributes.AppendJSON(append(dst, `,"scope_attributes":`...))
	dst = r.Body.AppendJSON(append(dst, `,"body":`...))
	if text := r.Body.Bytes(); len(text) > 0 && validJSON(text) {
		dst = append(append(dst, `,"body":`...), text...)
	}
	dst = hex.AppendEncode(append(dst, `,"trace_id":"`...), r.TraceID)
	dst = hex.AppendEncode(append(dst, `","span_id":"`...), r.SpanID)
	return append(dst, `"}`...)
}
