package otlpjson

import "github.com/strandline/strandline/internal/otlp/otlpconvert"

// FromPayload returns a row's log record, with its resource and scope, as one line of OTLP/JSON
// that any OTLP/HTTP receiver accepts. It fails if the payload is not an OTLP log record.
func FromPayload(payload []byte) ([]byte, error) { return otlpconvert.JSON(payload) }
