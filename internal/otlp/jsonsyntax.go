package otlp

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/strandline/strandline/internal/rowformat"
)

// jsonFields are the names of the fields above recordLevel, in both spellings.
var jsonFields = [...]struct{ children, oldChildren, own []string }{
	requestLevel: {children: []string{"resourceLogs", "resource_logs"}},
	resourceLevel: {
		children: []string{"scopeLogs", "scope_logs"}, oldChildren: []string{"deprecatedScopeLogs", "deprecated_scope_logs"},
		own: []string{"resource", "schemaUrl", "schema_url"},
	},
	scopeLevel: {children: []string{"logRecords", "log_records"}, own: []string{"scope", "schemaUrl", "schema_url"}},
}

// jsonSyntax implements syntax. Its requests are valid JSON, which the other methods rely on.
type jsonSyntax struct{}

// requests yields each of a sequence of JSON values, such as lines, and the elements of an array.
func (jsonSyntax) requests(body []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		values := rowformat.Splitter{Format: rowformat.JSON}
		values.Add(body)
		values.Close()
		for n := 0; ; n++ {
			value, ok, err := values.Next()
			switch {
			case err != nil:
				yield(nil, fmt.Errorf("%s: %w", values.Place(), err))
				return
			case !ok && n == 0:
				yield(nil, errors.New("the body has no request"))
				return
			case !ok:
				return
			}
			if err := rowformat.CheckObject(value.Data); err != nil {
				yield(nil, fmt.Errorf("%s: %w", value.Place(), err))
				return
			}
			if !yield(value.Data, nil) {
				return
			}
		}
	}
}

func (jsonSyntax) split(text []byte, at level) (m message, _ error) {
	if text[0] != '{' {
		return m, fmt.Errorf("%.32q is not a JSON object", text)
	}
	fields := &jsonFields[at]
	children, oldLists := fields.children, 0
	for name, value := range rowformat.Members(text) {
		isChildren, isOld := slices.Contains(fields.children, string(name)), slices.Contains(fields.oldChildren, string(name))
		switch {
		case string(value) == "null":
		case (isChildren || isOld) && value[0] != '[':
			return m, fmt.Errorf("%q must be an array", name)
		case isChildren:
			m.atLeast += atMostOne(value)
		case isOld:
			oldLists += atMostOne(value)
		case !slices.Contains(fields.own, string(name)):
			m.unknown = fmt.Sprintf("%.64q", name)
		case len(m.own) <= maxDecodedBytes: // a longer one is refused
			m.own = appendMember(m.own, name, value[:min(len(value), maxDecodedBytes)])
		}
	}
	if m.atLeast == 0 && oldLists > 0 {
		children, m.atLeast = fields.oldChildren, oldLists
	}
	m.own, m.children = closeObject(m.own), elementsOf(text, children)
	return m, nil
}

// atMostOne counts an array's elements up to one.
func atMostOne(array []byte) int {
	if bytes.TrimSpace(array[1:])[0] == ']' {
		return 0
	}
	return 1
}

// elementsOf yields the elements of an object's arrays that have one of the names.
func elementsOf(object []byte, names []string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for name, value := range rowformat.Members(object) {
			if value[0] != '[' || !slices.Contains(names, string(name)) {
				continue
			}
			for element := range rowformat.Elements(value) {
				if !yield(element) {
					return
				}
			}
		}
	}
}

// appendMember adds to an object without its end, or starts one.
func appendMember(object, name, value []byte) []byte {
	separator := byte(',')
	if len(object) == 0 {
		separator = '{'
	}
	quoted, _ := json.Marshal(string(name)) // a string cannot fail
	return append(append(append(append(object, separator), quoted...), ':'), value...)
}

func closeObject(object []byte) []byte {
	if len(object) == 0 {
		return []byte("{}")
	}
	return append(object, '}')
}

func (jsonSyntax) wrap(to, text []byte, at level) []byte {
	for l := range at {
		to = append(append(append(to, `{"`...), jsonFields[l].children[0]...), `":[`...)
	}
	to = append(to, text...)
	for range at {
		to = append(to, "]}"...)
	}
	return to
}

func (jsonSyntax) survey(request []byte) (int, error) { return surveyJSON(request) }

func (jsonSyntax) unmarshal(request []byte) (plog.Logs, error) {
	in, err := unmarshalJSON(request)
	return in.Logs(), err
}

func (jsonSyntax) withoutBadIDs(record []byte) (kept []byte, found bool) {
	if record[0] != '{' {
		return nil, false
	}
	for name, value := range rowformat.Members(record) {
		size := 0
		switch string(name) {
		case "traceId", "trace_id":
			size = traceIDBytes
		case "spanId", "span_id":
			size = spanIDBytes
		}
		if size > 0 && !isHexID(value, size) {
			found = true
			continue
		}
		kept = appendMember(kept, name, value)
	}
	return closeObject(kept), found
}

func isHexID(value []byte, size int) bool {
	if value[0] != '"' {
		return string(value) == "null"
	}
	id, err := hex.AppendDecode([]byte{}, value[1:len(value)-1])
	return err == nil && isID(id, size)
}
