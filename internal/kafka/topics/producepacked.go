package topics

import (
	"github.com/strandline/strandline/internal/kafka/stored/records"
)

const compressionConfig = "compression.type"

// kafkaWouldRecompress reports whether Kafka would compress a batch with the topic's codec. The batch
// could then count for much less than was sent.
func (o overrides) kafkaWouldRecompress(sent records.Codec) bool {
	switch o[compressionConfig] {
	case "", "producer", "uncompressed", sent.String():
		return false
	}
	return true
}

// keepsCompression reports whether a topic's batch may be stored as its producer compressed it.
func (o overrides) keepsCompression(codec records.Codec) bool {
	c := o[compressionConfig]
	return c == "" || c == "producer" || c == codec.String()
}
