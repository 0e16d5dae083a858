package otlp

import (
	"errors"
	"fmt"

	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
)

// maxRowElements bounds the memory for decoding a row, which anyone may have appended.
const maxRowElements = 1 << 19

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
