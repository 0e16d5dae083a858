package broker

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"hash"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// An idempotency key is a producer with one append. The producer's name is derived from the stream
// and the key, and its sequence from the rows. The shard itself can therefore tell a retry from
// other rows under the same key, durably and on whichever process owns it by then.
//
// A shard remembers its segment.MaxProducers most recently used producers, including keys. A retry
// after that many others is stored again. Rows that are lost with a disk take their key with them.

// keyPrefix distinguishes keys from producers that clients name.
const keyPrefix = "~k"

// ProducerOfKey returns the producer that represents a key. Each segment repeats all of a chain's
// producers, so the name is short: 96 bits are enough to tell 10,000 keys apart.
func ProducerOfKey(stream, key string, rows []segment.Row) localtier.Producer {
	d := digest{h: sha256.New()}
	d.text([]byte(stream))
	d.text([]byte(key))
	name := d.h.Sum(nil)
	d.h.Reset()
	for i := range rows {
		d.number(uint64(rows[i].Time))
		d.text(rows[i].Txn)
		d.text(rows[i].Payload)
	}
	// The shift rules out the highest sequence, which has no successor.
	sequence := binary.LittleEndian.Uint64(d.h.Sum(nil)) >> 1
	return localtier.Producer{ID: keyPrefix + base64.RawURLEncoding.EncodeToString(name[:12]), Sequence: sequence}
}

// digest hashes numbers and length-prefixed texts, so that different lists never have the same input.
type digest struct {
	h   hash.Hash
	buf [8]byte
}

func (d *digest) number(n uint64) {
	binary.LittleEndian.PutUint64(d.buf[:], n)
	_, _ = d.h.Write(d.buf[:]) // writing to a hash cannot fail
}

func (d *digest) text(b []byte) {
	d.number(uint64(len(b)))
	_, _ = d.h.Write(b) // writing to a hash cannot fail
}
