package main

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kgo"
)

type digest [16]byte

// content is what a copy must keep of a record.
type content struct {
	fields    digest // of the key, value and headers
	timestamp int64  // -1 if there is none, or the target assigns its own
}

func (c content) untimed() content { return content{c.fields, -1} }

type record struct {
	offset, timestamp int64
	key               digest
	content           content
	tombstone         bool
}

func newRecord(r *kgo.Record, timed bool) *record {
	fields := [][]byte{r.Key, r.Value}
	for _, h := range r.Headers {
		fields = append(fields, []byte(h.Key), h.Value)
	}
	c := content{digestOf(fields...), r.Timestamp.UnixMilli()}
	if !timed {
		c = c.untimed()
	}
	return &record{offset: r.Offset, timestamp: r.Timestamp.UnixMilli(), key: digestOf(r.Key), content: c, tombstone: r.Value == nil}
}

// matches allows the copy any timestamp if r has none.
func (r *record) matches(copied *record) bool {
	return copied != nil && (r.content == copied.content || r.content == copied.content.untimed())
}

// digestOf distinguishes null fields from empty ones.
func digestOf(fields ...[]byte) digest {
	h := sha256.New()
	for _, field := range fields {
		var length [8]byte
		if field != nil {
			binary.BigEndian.PutUint64(length[:], uint64(len(field))+1)
		}
		h.Write(length[:])
		h.Write(field)
	}
	return digest(h.Sum(nil))
}
