package rowformat

import "encoding/binary"

// Decoded describes a Kafka key or value that starts with a schema ID. It has either Text or Error.
type Decoded struct {
	ID   int32  `json:"id"`
	Type string `json:"type,omitempty"`
	// Text is JSON. It is sent as a string, so that no parser rounds its numbers.
	Text  string `json:"text,omitempty"`
	Error string `json:"error,omitempty"`
}

// RecordDecoder decodes a key or value with a schema registry. It returns nil for data without a schema ID.
type RecordDecoder func(data []byte, isKey bool) *Decoded

// schemaIDBytes is the size of what a schema registry's serializer puts before the data.
const schemaIDBytes = 5

// withoutSchemaID removes that from before a JSON object.
func withoutSchemaID(value []byte) []byte {
	if len(value) > schemaIDBytes && value[0] == 0 && value[schemaIDBytes] == '{' {
		return value[schemaIDBytes:]
	}
	return value
}

// content is a row's payload or a record's key. It is decoded at most once.
type content struct {
	data   []byte
	isKey  bool
	decode RecordDecoder // may be nil

	text    []byte
	failure string
}

// unframed returns data that starts with a schema ID as JSON, or why it cannot. For other data it returns neither.
func (c *content) unframed() (text []byte, failure string) {
	if c.text != nil || c.failure != "" || len(c.data) < schemaIDBytes || c.data[0] != 0 {
		return c.text, c.failure
	}
	if rest := withoutSchemaID(c.data); validJSON(rest) {
		c.text = rest
		return c.text, ""
	}
	if id := int32(binary.BigEndian.Uint32(c.data[1:])); id <= 0 {
		return nil, ""
	}
	if c.decode == nil {
		return nil, reasonNoDecoder
	}
	switch decoded := c.decode(c.data, c.isKey); {
	case decoded == nil:
	case decoded.Error != "":
		c.failure = reasonSchema + decoded.Error
	default:
		c.text = []byte(decoded.Text)
	}
	return c.text, c.failure
}
