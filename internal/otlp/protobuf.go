package otlp

import (
	"errors"
	"iter"

	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline/strandline/internal/otlp/otlpconvert"
)

// The numbers of the fields that are read here.
const (
	resourceLogsField protowire.Number = 1
	// childrenField has a resource's scopes and a scope's records.
	childrenField protowire.Number = 2
	// oldScopesField had the scopes before OTLP 0.19. Some senders fill both.
	oldScopesField protowire.Number = 1000
	traceIDField   protowire.Number = 9
	spanIDField    protowire.Number = 10
)

var errProtobuf = errors.New("not a protobuf message of OTLP logs")

// protobufSyntax implements syntax.
type protobufSyntax struct{}

// wireField is one field of a message.
type wireField struct {
	number protowire.Number
	whole  []byte
	value  []byte // nil unless the field has a length
}

// fieldsOf ends with a field without a number if the message is malformed.
func fieldsOf(text []byte) iter.Seq[wireField] {
	return func(yield func(wireField) bool) {
		for rest := text; len(rest) > 0; {
			number, kind, n := protowire.ConsumeField(rest)
			if n < 0 {
				yield(wireField{whole: rest})
				return
			}
			f := wireField{number: number, whole: rest[:n]}
			if kind == protowire.BytesType {
				_, _, tag := protowire.ConsumeTag(rest)
				f.value, _ = protowire.ConsumeBytes(rest[tag:])
			}
			if !yield(f) {
				return
			}
			rest = rest[n:]
		}
	}
}

func fieldOfChildren(at level) protowire.Number {
	if at == requestLevel {
		return resourceLogsField
	}
	return childrenField
}

// requests yields the whole body, because concatenated messages are one message in protobuf.
func (protobufSyntax) requests(body []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) { yield(body, nil) }
}

func (protobufSyntax) split(text []byte, at level) (m message, _ error) {
	children, oldScopes := fieldOfChildren(at), 0
	for f := range fieldsOf(text) {
		old := at == resourceLevel && f.number == oldScopesField
		switch {
		case f.number == 0, (f.number == children || old) && f.value == nil:
			return m, errProtobuf
		case f.number == children:
			m.atLeast++
		case old:
			oldScopes++
		case at != requestLevel && len(m.own) <= maxDecodedBytes: // a longer one is refused
			m.own = append(m.own, f.whole[:min(len(f.whole), maxDecodedBytes+1)]...)
		}
	}
	if m.atLeast == 0 && oldScopes > 0 {
		children, m.atLeast = oldScopesField, oldScopes
	}
	m.children = func(yield func([]byte) bool) {
		for f := range fieldsOf(text) {
			if f.number == children && !yield(f.value) {
				return
			}
		}
	}
	return m, nil
}

func (protobufSyntax) wrap(to, text []byte, at level) []byte {
	const tagBytes = 1
	var sizes [recordLevel + 1]int
	sizes[at] = len(text)
	for l := at; l > requestLevel; l-- {
		sizes[l-1] = tagBytes + protowire.SizeBytes(sizes[l])
	}
	for l := range at {
		to = protowire.AppendVarint(protowire.AppendTag(to, fieldOfChildren(l), protowire.BytesType), uint64(sizes[l+1]))
	}
	return append(to, text...)
}

func (protobufSyntax) survey(request []byte) (int, error) {
	c, err := otlpconvert.Survey(request)
	return c.Elements, err
}

func (protobufSyntax) unmarshal(request []byte) (plog.Logs, error) {
	in := plogotlp.NewExportRequest()
	return in.Logs(), in.UnmarshalProto(request)
}

func (protobufSyntax) withoutBadIDs(record []byte) (kept []byte, found bool) {
	for f := range fieldsOf(record) {
		badTrace := f.number == traceIDField && !isID(f.value, traceIDBytes)
		badSpan := f.number == spanIDField && !isID(f.value, spanIDBytes)
		if badTrace || badSpan {
			found = true
			continue
		}
		kept = append(kept, f.whole...)
	}
	return kept, found
}

func isID(value []byte, size int) bool {
	return value != nil && (len(value) == 0 || len(value) == size)
}
