package segment

// ProducerRecord is a chain's producer table after one slot, stored at ProducersKey.
type ProducerRecord struct {
	Version   int          `json:"version"`
	Segment   ID           `json:"segment"`   // the slot's position
	UUID      UUID         `json:"uuid"`      // of the last segment up to there that is not void
	Producers []Producer   `json:"producers"` // least recently used first
	Digests   []RowsDigest `json:"digests,omitempty"`
}

const producerRecordVersion = 1

// EncodeProducerRecord returns the record's bytes. It fills in the version.
func EncodeProducerRecord(r ProducerRecord) ([]byte, error) {
	r.Version = producerRecordVersion
	if err := checkProducers(r.Producers); err != nil {
		return nil, err
	}
	return encodeDocument(&r)
}

// DecodeProducerRecord is the inverse of EncodeProducerRecord.
func DecodeProducerRecord(b []byte) (*ProducerRecord, error) {
	const what = "producer record"
	r := &ProducerRecord{}
	if err := decodeDocument(b, r, what, producerRecordVersion); err != nil {
		return nil, err
	}
	if err := checkDocument(what, checkProducers(r.Producers)); err != nil {
		return nil, err
	}
	return r, nil
}
