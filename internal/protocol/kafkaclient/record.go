package kafkaclient

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kgo"
)

type Digest [16]byte

// Content is what a copy must keep of a record.
type Content struct {
	fields    Digest // of the key, value and headers
	Timestamp int64  // -1 if there is none, or the target assigns its own
}

func (c Content) Untimed() Content { return Content{c.fields, -1} }

type Record struct {
	Offset, Timestamp int64
	Key               Digest
	Content           Content
	Tombstone         bool
}

func NewRecord(r *kgo.Record, timed bool) *Record {
	fields := [][]byte{r.Key, r.Value}
	for _, h := range r.Headers {
		fields = append(fields, []byte(h.Key), h.Value)
	}
	c := Content{digestOf(fields...), r.Timestamp.UnixMilli()}
	if !timed {
		c = c.Untimed()
	}
	return &Record{Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: digestOf(r.Key), Content: c, Tombstone: r.Value == nil}
}

// Matches allows the copy any timestamp if r has none.
func (r *Record) Matches(copied *Record) bool {
	return copied != nil && (r.Content == copied.Content || r.Content == copied.Content.Untimed())
}

// digestOf distinguishes null fields from empty ones.
func digestOf(fields ...[]byte) Digest {
	h := sha256.New()
	for _, field := range fields {
		var length [8]byte
		if field != nil {
			binary.BigEndian.PutUint64(length[:], uint64(len(field))+1)
		}
		h.Write(length[:])
		h.Write(field)
	}
	return Digest(h.Sum(nil))
}
