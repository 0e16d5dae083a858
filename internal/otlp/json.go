package otlp

import (
	"regexp"

	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
)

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
