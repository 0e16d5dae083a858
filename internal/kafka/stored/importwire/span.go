package importwire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Tag is a tagged field far above those that Kafka assigns. On a partition of a Produce request it
// holds a Span. On a topic of an OffsetCommit request it holds the source.
// On a topic of a DeleteRecords request it is empty, and marks a delete that the source has made.
const Tag = 0x534c

const (
	spanVersion     = 1
	spanHeaderBytes = 18
)

// Span says that a request has every committed record of a source partition in [From, To).
type Span struct {
	Source   string
	From, To int64
	// Trimmed means that the source has deleted these offsets. From is then 0.
	Trimmed bool
}

// Encode returns the version, a byte for Trimmed, From and To as big-endian int64, and the source.
func (s Span) Encode() []byte {
	b := []byte{spanVersion, 0}
	if s.Trimmed {
		b[1] = 1
	}
	b = binary.BigEndian.AppendUint64(b, uint64(s.From))
	b = binary.BigEndian.AppendUint64(b, uint64(s.To))
	return append(b, s.Source...)
}

// ParseSpan is the inverse of Encode.
func ParseSpan(b []byte) (Span, error) {
	if len(b) < spanHeaderBytes || b[0] != spanVersion || b[1] > 1 {
		return Span{}, errors.New("the import field has an unknown format; run the importer of the server's release")
	}
	s := Span{
		Source:  string(b[spanHeaderBytes:]),
		From:    int64(binary.BigEndian.Uint64(b[2:])),
		To:      int64(binary.BigEndian.Uint64(b[10:])),
		Trimmed: b[1] == 1,
	}
	if s.From < 0 || s.To < s.From || s.Trimmed && s.From != 0 {
		return Span{}, fmt.Errorf("the import field has the invalid offsets %d to %d", s.From, s.To)
	}
	return s, checkSource(s.Source)
}
