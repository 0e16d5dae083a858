package rowformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// Format is a value of --format or ?format=.
type Format string

// The formats.
const (
	Lines    Format = "lines"     // each line is a payload
	JSON     Format = "json"      // each JSON value, or element of a top-level array, is a payload
	Envelope Format = "envelope"  // each line is an object with a row's payload, time and transaction
	Raw      Format = "raw"       // the whole input is one payload; output has no separators
	OTLPJSON Format = "otlp-json" // output only
	Logs     Format = "logs"      // output only; see LogLines
)

// ParseInput validates the format of an append.
func ParseInput(name string) (Format, error) {
	if f := Format(name); f == Lines || f == JSON || f == Envelope || f == Raw {
		return f, nil
	}
	return "", errors.New("use lines, json, envelope or raw")
}

// ParseOutput validates the format of a read.
func ParseOutput(name string) (Format, error) {
	if _, err := ParseInput(name); err != nil && Format(name) != OTLPJSON && Format(name) != Logs {
		return "", errors.New("use lines, json, envelope, raw, logs or otlp-json")
	}
	return Format(name), nil
}

// OTLPConverter is otlpconvert.JSON. It is a parameter so that the embedded library does not link it.
type OTLPConverter func(payload []byte) ([]byte, error)

// Render returns a payload as the format prints it, without a separator. Envelopes and logs need the
// whole row, and are left to the caller. If convertOTLP is nil, OTLPJSON fails.
func (f Format) Render(payload []byte, convertOTLP OTLPConverter) ([]byte, error) {
	switch f {
	case OTLPJSON:
		if convertOTLP == nil {
			return nil, errors.New("this process cannot convert OTLP log records")
		}
		return convertOTLP(payload)
	case JSON:
		text, err := compact(payload)
		if err != nil {
			return nil, err
		}
		return bytes.ToValidUTF8(text, []byte("\uFFFD")), nil
	default:
		return payload, nil
	}
}

func compact(value []byte) ([]byte, error) {
	var out bytes.Buffer
	if err := json.Compact(&out, value); err != nil {
		return nil, fmt.Errorf("not valid JSON: %w", err)
	}
	return out.Bytes(), nil
}

const utf8BOM = "\xef\xbb\xbf"

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }

func skipSpace(b []byte) []byte {
	for len(b) > 0 && isSpace(b[0]) {
		b = b[1:]
	}
	return b
}

// trimBOM applies to every line, because files are concatenated.
func trimBOM(b []byte) []byte { return bytes.TrimPrefix(b, []byte(utf8BOM)) }
