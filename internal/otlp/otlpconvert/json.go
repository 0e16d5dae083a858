package otlpconvert

import (
	"bytes"
	"errors"
	"fmt"

	"go.opentelemetry.io/collector/pdata/plog"
)

// maxRowElements bounds the memory for decoding a row, which anyone may have appended.
const maxRowElements = 1 << 19

// deprecatedField is pdata's name for the field in which OTLP kept records before version 0.19.
const deprecatedField = `"deprecatedScopeLogs":`

// JSON converts the payload of a stored log record to one line of OTLP/JSON. Invalid UTF-8 becomes U+FFFD.
func JSON(payload []byte) ([]byte, error) {
	text, err := convert(payload)
	if err != nil {
		return nil, err
	}
	return bytes.ToValidUTF8(text, []byte("\uFFFD")), nil
}

func convert(payload []byte) ([]byte, error) {
	switch c, err := Survey(payload); {
	case err != nil || c.Records == 0:
		return nil, errors.New("not an OTLP log record")
	case c.Elements > maxRowElements:
		return nil, fmt.Errorf("the OTLP log record has more than %d elements", maxRowElements)
	}
	logs, err := new(plog.ProtoUnmarshaler).UnmarshalLogs(payload)
	if err != nil {
		return nil, fmt.Errorf("not an OTLP log record: %w", err)
	}
	text, err := new(plog.JSONMarshaler).MarshalLogs(logs)
	if err != nil || !bytes.Contains(text, []byte(deprecatedField)) {
		return text, err
	}
	// Of plog's decoders, only the one for JSON moves such records to the current field.
	logs, err = new(plog.JSONUnmarshaler).UnmarshalLogs(text)
	if err != nil {
		return nil, fmt.Errorf("convert an old OTLP log record: %w", err)
	}
	return new(plog.JSONMarshaler).MarshalLogs(logs)
}
