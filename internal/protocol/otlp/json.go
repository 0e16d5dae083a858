package otlp

import (
	"errors"
	"fmt"
	"regexp"

	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
)

// maxRowElements bounds the memory for decoding a row, which anyone may have appended.
const maxRowElements = 1 << 19

// nullField cannot match inside a string value, where a backslash precedes every quote.
var nullField = regexp.MustCompile(`"\w+"\s*:\s*null`)

// unmarshalJSON decodes a request, and may change text. In protobuf's JSON mapping a null field is
// unset, but pdata rejects many of them. They are given an unknown name, which it skips.
func unmarshalJSON(text []byte) (plogotlp.ExportRequest, error) {
	in := plogotlp.NewExportRequest()
	if in.UnmarshalJSON(text) == nil {
		return in, nil
	}
	rest := text
	for at := nullField.FindIndex(rest); at != nil; at = nullField.FindIndex(rest) {
		rest[at[0]+1] = '_'
		rest = rest[at[1]:]
	}
	in = plogotlp.NewExportRequest()
	return in, in.UnmarshalJSON(text)
}

// RowJSON converts the payload of a stored log record to one line of OTLP/JSON.
func RowJSON(payload []byte) ([]byte, error) {
	switch c, err := survey(payload); {
	case err != nil || c.records == 0:
		return nil, errors.New("not an OTLP log record")
	case c.elements > maxRowElements:
		return nil, fmt.Errorf("the OTLP log record has more than %d elements", maxRowElements)
	}
	logs := plogotlp.NewExportRequest()
	if err := logs.UnmarshalProto(payload); err != nil {
		return nil, fmt.Errorf("not an OTLP log record: %w", err)
	}
	return logs.MarshalJSON()
}
