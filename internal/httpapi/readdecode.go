package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"path"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/otlp/otlprow"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// decodeHeader requests decodedFields. It is a header for the same reason as endMarkerHeader.
const decodeHeader = "Strandline-Decode"

// SchemaDecoder decodes the Kafka records of one request. Its methods return nil for data without a schema ID.
type SchemaDecoder interface {
	Key(ctx context.Context, key []byte) *rowformat.Decoded
	Value(ctx context.Context, value []byte) *rowformat.Decoded
}

// decodedFields are the further members of a line whose key or value has a schema ID, or whose payload is OTLP logs.
type decodedFields struct {
	Key     *rowformat.Decoded `json:"key_schema,omitempty"`
	Payload *rowformat.Decoded `json:"payload_schema,omitempty"`
	Log     *decodedLog        `json:"log,omitempty"`
}

// decodedLog is a row of OTLP logs as the format logs prints it.
type decodedLog struct {
	Text    string `json:"text"`
	Records int    `json:"records"`
	// These are of the first record. Attributes and Resource are JSON as text, so that no reader rounds their numbers.
	Severity   otlprow.Severity `json:"severity,omitempty"`
	Body       string           `json:"body"`
	Attributes string           `json:"attributes"`
	Resource   string           `json:"resource"`
}

// logOf returns nil for any other row.
func logOf(row *segment.Row) *decodedLog {
	logs, err := otlprow.Parse(row.Payload)
	if err != nil {
		return nil
	}
	first, text := logs.First(), rowformat.LogLines{}.Append(nil, "", row)
	return &decodedLog{
		Text: string(text[:len(text)-len("\n")]), Records: logs.Len(), Severity: first.Severity(), Body: string(first.Body.AppendText(nil)),
		Attributes: string(first.Attributes.AppendJSON(nil)), Resource: string(first.Resource.Attributes.AppendJSON(nil)),
	}
}

// recordDecoder decodes the Kafka and OTLP records of one read. The zero value decodes nothing.
type recordDecoder struct {
	ctx     context.Context
	schemas SchemaDecoder
}

func (s *server) decoderFor(w http.ResponseWriter, r *http.Request, session *broker.Session) recordDecoder {
	if s.NewDecoder == nil {
		return recordDecoder{}
	}
	stream := r.PathValue("stream")
	if wanted, err := strconv.ParseBool(headerValue(r.Header, decodeHeader)); err != nil || !wanted || stream == "" {
		return recordDecoder{}
	}
	w.Header().Add("Vary", decodeHeader)
	onlyTopic := path.Base(path.Dir(stream))
	if rights, err := session.Rights(access.View); err == nil && rights.Streams == nil {
		onlyTopic = ""
	}
	return recordDecoder{r.Context(), s.NewDecoder(onlyTopic)}
}

func (d recordDecoder) decode(key []byte, row *segment.Row) decodedFields {
	return decodedFields{Payload: d.schemas.Value(d.ctx, row.Payload), Key: d.schemas.Key(d.ctx, key), Log: logOf(row)}
}

// ofRow takes a row that Broker.Expose has prepared.
func (d recordDecoder) ofRow(row *segment.Row) decodedFields {
	if d.schemas == nil {
		return decodedFields{}
	}
	record, ok := topic.FromExplicit(*row)
	if !ok {
		return decodedFields{Log: logOf(row)}
	}
	return d.decode(record.Key, row)
}

// ofLine is for followers, which share encoded lines and must not wait for each other's lookups.
func (d recordDecoder) ofLine(encoded []byte) decodedFields {
	if d.schemas == nil {
		return decodedFields{}
	}
	var line Line
	if json.Unmarshal(encoded, &line) != nil {
		return decodedFields{}
	}
	key, value := line.KeyB64, line.Base64
	if line.Key != nil {
		key = []byte(*line.Key)
	}
	if line.Payload != nil {
		value = []byte(*line.Payload)
	}
	row := segment.Row{Time: line.Time.UnixNano(), Payload: value}
	if line.Offset == nil {
		return decodedFields{Log: logOf(&row)}
	}
	return d.decode(key, &row)
}

// addTo adds the fields to the last line of buf.
func (f decodedFields) addTo(buf []byte) []byte {
	if f == (decodedFields{}) {
		return buf
	}
	object, _ := json.Marshal(f) // strings and numbers only
	buf = append(buf[:len(buf)-len("}\n")], ',')
	return append(append(buf, object[len("{"):]...), '\n')
}
