package client

import (
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// offsetParameter carries ReadOptions.Offset.
const offsetParameter = "from_offset"

// wireKafka is what a line has only for a row of a partition. An absent key or value is null.
type wireKafka struct {
	Key         *string      `json:"key"`
	KeyB64      []byte       `json:"key_base64"`
	Headers     []wireHeader `json:"headers"`
	PayloadNull bool         `json:"payload_null"`
	Timestamp   int64        `json:"kafka_timestamp,string"` // only if ts cannot hold it
}

type wireHeader struct {
	Key      *string `json:"key"`
	KeyB64   []byte  `json:"key_base64"`
	Value    *string `json:"value"`
	ValueB64 []byte  `json:"value_base64"`
}

func (w *wireKafka) record(offset, rowTime int64) *segment.KafkaRecord {
	times := records.Record{Time: rowTime, Distant: w.Timestamp}
	r := &segment.KafkaRecord{Offset: offset, Timestamp: times.Timestamp(), Key: textOrBinary(w.Key, w.KeyB64), Tombstone: w.PayloadNull}
	for _, h := range w.Headers {
		r.Headers = append(r.Headers, segment.KafkaHeader{Key: string(textOrBinary(h.Key, h.KeyB64)), Value: textOrBinary(h.Value, h.ValueB64)})
	}
	return r
}

func textOrBinary(text *string, binary []byte) []byte {
	if text == nil {
		return binary
	}
	return []byte(*text)
}
