package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"path"
	"strconv"

	sdk "github.com/strandline/strandline/client"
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
	onlyTopic := topicOfPartition(stream)
	if seesAllSchemas(session, access.View) {
		onlyTopic = ""
	}
	return recordDecoder{r.Context(), s.NewDecoder(onlyTopic)}
}

// matchDecoders returns the decoders of an erasure, or nil.
func matchDecoders(ctx context.Context, session *broker.Session, r *sdk.EraseRequest, open func(onlyTopic string) SchemaDecoder) func() rowformat.RecordDecoder {
	return schemaDecoders(ctx, seesAllSchemas(session, access.Admin), cmp.Or(r.Topic, topicOfPartition(r.Stream)), open)
}

// schemaDecoders gives a limited token only the schemas of the topic that its request names, and none for a prefix.
func schemaDecoders(ctx context.Context, seesAll bool, onlyTopic string, open func(onlyTopic string) SchemaDecoder) func() rowformat.RecordDecoder {
	switch {
	case open == nil:
		return nil
	case seesAll:
		onlyTopic = ""
	case onlyTopic == "":
		refusal := &rowformat.Decoded{Error: "a limited token can decode only the records of a topic that it names"}
		return func() rowformat.RecordDecoder { return func([]byte, bool) *rowformat.Decoded { return refusal } }
	}
	return func() rowformat.RecordDecoder {
		schemas := open(onlyTopic)
		return func(data []byte, isKey bool) *rowformat.Decoded {
			if isKey {
				return schemas.Key(ctx, data)
			}
			return schemas.Value(ctx, data)
		}
	}
}

func seesAllSchemas(session *broker.Session, scope string) bool {
	rights, err := session.Rights(scope)
	return err == nil && rights.Streams == nil
}

// topicOfPartition returns the empty name only for the empty stream.
func topicOfPartition(stream string) string {
	if stream == "" {
		return ""
	}
	return path.Base(path.Dir(stream))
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
