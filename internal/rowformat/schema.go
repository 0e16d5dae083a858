package rowformat

// Decoded describes a Kafka key or value that starts with a schema ID. It has either Text or Error.
type Decoded struct {
	ID   int32  `json:"id"`
	Type string `json:"type,omitempty"`
	// Text is JSON. It is sent as a string, so that no parser rounds its numbers.
	Text  string `json:"text,omitempty"`
	Error string `json:"error,omitempty"`
}
