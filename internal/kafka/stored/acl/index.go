package acl

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"

	"github.com/strandline/strandline/internal/catalog/statetable"
)

// IndexKey is the state record that every change rewrites, so that writers poll only one.
const IndexKey = statetable.KafkaAccess + "index"

const indexFormat = 1

// index is stored in this layout, in big-endian order. The zero value is a missing record.
type index struct {
	Format    uint8
	Suspended bool
	Revision  uint64
	DecoyKey  [32]byte
	Digests   [pageCount]uint64
}

func decodeIndex(value []byte) (x index, _ error) {
	if len(value) == 0 {
		return x, nil
	}
	if n, err := binary.Decode(value, binary.BigEndian, &x); err != nil || n != len(value) || x.Format != indexFormat {
		return index{}, statetable.Unreadable(IndexKey)
	}
	return x, nil
}

func (x index) encode() []byte {
	value, _ := binary.Append(nil, binary.BigEndian, &x) // every field has a fixed size
	return value
}

// next returns the index of the following revision.
func (x index) next() index {
	if x.Revision == 0 {
		x.Format = indexFormat
		_, _ = rand.Read(x.DecoyKey[:]) // it never fails
	}
	x.Revision++
	return x
}

// digest is 0 for a missing page.
func digest(value []byte) uint64 {
	if len(value) == 0 {
		return 0
	}
	sum := sha256.Sum256(value)
	return binary.BigEndian.Uint64(sum[:])
}
