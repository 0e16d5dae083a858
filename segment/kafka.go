package segment

// KafkaRecord has the fields that a row of a topic's partition adds. Its value is the row's Payload.
type KafkaRecord struct {
	Offset int64
	// Timestamp is in Unix milliseconds, or -1 if the record has none. Unlike Row.Time, it can be in any year.
	Timestamp int64
	// Key is nil for a null key. An empty key is not nil.
	Key []byte
	// Headers are in the producer's order, and their keys can repeat.
	Headers []KafkaHeader
	// Tombstone means that the value is null instead of empty.
	Tombstone bool
}

// KafkaHeader is a header of a KafkaRecord.
type KafkaHeader struct {
	Key string
	// Value is nil for a null value. An empty value is not nil.
	Value []byte
}
