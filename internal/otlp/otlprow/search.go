package otlprow

import (
	"bytes"
	"encoding/hex"
	"iter"
	"strings"
)

// AllRecords yields the records of a payload, or none if it is not OTLP logs. Unlike Parse it has no limit,
// because a search must not miss a record. It omits the attributes of a resource or scope that the previous record had too.
func AllRecords(payload []byte) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		if !(checker{}).isValid(payload, requestMessage, 0) {
			return
		}
		var resource, scope []byte
		for record := range (Row{payload: payload}).Records {
			record.Resource.Attributes.omitRepeated(&resource)
			record.Scope.Attributes.omitRepeated(&scope)
			if !yield(record) {
				return
			}
		}
	}
}

// IsLogs reports whether AllRecords yields any record.
func IsLogs(payload []byte) bool {
	for range (Row{payload: payload}).encodedRecords {
		return checker{}.isValid(payload, requestMessage, 0)
	}
	return false
}

// Texts yields each key at any depth with its string or bytes, and without a key the record's other texts.
func (r *Record) Texts(yield func(key, text []byte) bool) {
	for _, text := range [][]byte{r.SeverityText, r.EventName, r.Scope.Name, r.Scope.Version, r.Scope.SchemaURL, r.Resource.SchemaURL} {
		if !yield(nil, text) {
			return
		}
	}
	_ = r.Body.texts(nil, yield) && r.Attributes.texts(yield) && r.Resource.Attributes.texts(yield) && r.Scope.Attributes.texts(yield)
}

func (a Attributes) texts(yield func(key, text []byte) bool) bool {
	for pairs := (fields{message: a.message}); pairs.find(a.number); {
		if key, value := decodePair(pairs.bytes); !value.texts(key, yield) {
			return false
		}
	}
	return true
}

func (v Value) texts(key []byte, yield func(key, text []byte) bool) bool {
	if !yield(key, v.Bytes()) {
		return false
	}
	if v.Kind == Map {
		return Attributes{message: v.bytes, number: listItems}.texts(yield)
	}
	for items := (fields{message: v.bytes}); v.Kind == Array && items.find(listItems); {
		var item Value
		item.decode(items.bytes)
		if !item.texts(nil, yield) {
			return false
		}
	}
	return true
}

func (a *Attributes) omitRepeated(previous *[]byte) {
	if bytes.Equal(a.message, *previous) {
		a.message = nil
		return
	}
	*previous = a.message
}

// MayBeScalar reports whether a text in lower case can be part of a line of AppendScalars.
func MayBeScalar(text string) bool {
	return strings.Trim(text, "0123456789abcdef") == "" || strings.Trim(text, "0123456789.e+-") == "" ||
		strings.Contains("true\nfalse\nnan\n-infinity", text) && !strings.Contains(text, "\n")
}

// MaySpanFields reports whether a text has the punctuation that AppendLine puts between keys and values.
func MaySpanFields(text string) bool { return strings.ContainsAny(text, `="[]{},`) }

// AppendScalars appends a line for each value that is not stored as text: the trace and span IDs, and the numbers and
// booleans at any depth of the body and of the record's, resource's and scope's attributes.
func (r *Record) AppendScalars(dst []byte) []byte {
	dst = append(hex.AppendEncode(dst, r.TraceID), '\n')
	dst = append(hex.AppendEncode(dst, r.SpanID), '\n')
	dst = r.Attributes.appendScalars(r.Body.appendScalars(dst))
	return r.Scope.Attributes.appendScalars(r.Resource.Attributes.appendScalars(dst))
}

func (a Attributes) appendScalars(dst []byte) []byte {
	for pairs := (fields{message: a.message}); pairs.find(a.number); {
		_, value := decodePair(pairs.bytes)
		dst = value.appendScalars(dst)
	}
	return dst
}

func (v Value) appendScalars(dst []byte) []byte {
	switch v.Kind {
	case Bool, Int, Double:
		return append(v.AppendText(dst), '\n')
	case Array:
		for items := (fields{message: v.bytes}); items.find(listItems); {
			var item Value
			item.decode(items.bytes)
			dst = item.appendScalars(dst)
		}
		return dst
	case Map:
		return Attributes{message: v.bytes, number: listItems}.appendScalars(dst)
	default:
		return dst
	}
}

// AppendFullLine is AppendLine with a second line for the attributes of the resource and scope.
func (r *Record) AppendFullLine(dst []byte) []byte {
	dst = append(r.AppendLine(dst, LineOptions{}), '\n')
	return r.Scope.Attributes.appendWords(r.Resource.Attributes.appendWords(dst, false), false)
}
