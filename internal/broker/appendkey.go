package broker

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// An idempotency key is a producer with one append. The producer's name is derived from the stream
// and the key, and its sequence from the rows. The shard itself can therefore tell a retry from
// other rows under the same key, durably and on whichever process owns it by then.
//
// The appends of a multi-stream request share one entry of that table; see localtier.AppendOptions.Request.
//
// A shard remembers its segment.MaxProducers most recently used producers, including keys, and others
// within its producer window. A later retry is stored again. Rows that are lost with a disk take their key with them.

// keyPrefix distinguishes keys from producers that clients name.
const keyPrefix = "~k"

// ProducerOfKey returns the producer that represents a key. Each segment repeats all of a chain's
// producers, so the name is short: 96 bits are enough to tell millions of keys apart.
func ProducerOfKey(stream, key string, rows []segment.Row) localtier.Producer {
	// Numbers and length-prefixed texts are hashed, so that different lists never have the same input.
	le := binary.LittleEndian
	buf := make([]byte, 0, 256)
	buf = append(le.AppendUint64(buf, uint64(len(stream))), stream...)
	buf = append(le.AppendUint64(buf, uint64(len(key))), key...)
	name := sha256.Sum256(buf)
	h := sha256.New()
	for i := range rows {
		r := &rows[i]
		buf = le.AppendUint64(buf[:0], uint64(r.Time))
		buf = append(le.AppendUint64(buf, uint64(len(r.Txn))), r.Txn...)
		_, _ = h.Write(le.AppendUint64(buf, uint64(len(r.Payload)))) // writing to a hash cannot fail
		_, _ = h.Write(r.Payload)
	}
	// The shift rules out the highest sequence, which has no successor.
	sequence := le.Uint64(h.Sum(buf[:0])) >> 1
	id := base64.RawURLEncoding.AppendEncode(append(buf[:0], keyPrefix...), name[:12])
	return localtier.Producer{ID: string(id), Sequence: sequence}
}
