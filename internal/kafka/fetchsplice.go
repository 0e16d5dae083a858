package kafka

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"net"
)

// minSplicedBytes of a partition's records are written from where they are, and not copied into the response.
const minSplicedBytes = 16 << 10

// splices are those records. A random token takes their place while kmsg encodes the response.
type splices struct {
	token   []byte
	records [][]byte
}

// standIn returns what to encode for records.
func (s *splices) standIn(records []byte) []byte {
	if len(records) < minSplicedBytes {
		return records
	}
	if s.token == nil {
		s.token = []byte(rand.Text())
	}
	s.records = append(s.records, records)
	return s.token
}

// into returns the parts of a response, with each token and its length replaced.
func (s *splices) into(frame []byte, flexible bool) (parts net.Buffers, size int) {
	for _, records := range s.records {
		before, after, _ := bytes.Cut(frame, s.token)
		if flexible { // a longer length overwrites the token
			before = binary.AppendUvarint(before[:len(before)-1], uint64(len(records))+1)
		} else {
			binary.BigEndian.PutUint32(before[len(before)-4:], uint32(len(records)))
		}
		parts, size, frame = append(parts, before, records), size+len(before)+len(records), after
	}
	if len(frame) > 0 {
		parts = append(parts, frame)
	}
	return parts, size + len(frame)
}
