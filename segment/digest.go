package segment

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// RowsDigest identifies the content of a producer's append, so that a retry can be
// distinguished from different rows sent with the same sequence. It is stored in its own
// frame, before the batch, which leaves batches readable by older releases.
type RowsDigest struct {
	First Seq    `json:"first"` // of the append's rows
	Sum   uint64 `json:"sum"`   // SumRows of the rows as stored
	// Assigned is the time that the writer gave to rows without one; 0 if there were none.
	// For a Kafka batch, it is the number of its transaction instead, or 0.
	Assigned int64 `json:"assigned"`
}

const minDigestBytes = 1 + 8 + 1

// SumRows hashes a stream name and each row's time, transaction ID and payload.
func SumRows(stream string, rows []Row) uint64 {
	var d xxhash.Digest
	d.Reset()
	var fixed [16]byte
	le.PutUint64(fixed[:], xxhash.Sum64String(stream))
	mustWrite(&d, fixed[:8])
	for i := range rows {
		r := &rows[i]
		le.PutUint64(fixed[:], uint64(r.Time))
		le.PutUint32(fixed[8:], uint32(len(r.Txn)))
		le.PutUint32(fixed[12:], uint32(len(r.Payload)))
		mustWrite(&d, fixed[:])
		if len(r.Txn) > 0 {
			mustWrite(&d, r.Txn)
		}
		mustWrite(&d, r.Payload)
	}
	return d.Sum64()
}

// AppendDigest appends the payload of a digest frame.
func AppendDigest(dst []byte, d RowsDigest) []byte {
	dst = binary.AppendUvarint(dst, uint64(d.First))
	dst = le.AppendUint64(dst, d.Sum)
	return appendVarint(dst, d.Assigned)
}

// DecodeDigest reads the payload of a digest frame.
func DecodeDigest(p []byte) (RowsDigest, error) {
	r := newReader(p, "digest")
	d := readDigest(&r)
	return d, r.done()
}

func readDigest(r *reader) RowsDigest {
	return RowsDigest{First: Seq(r.uvarint()), Sum: r.u64(), Assigned: r.varint()}
}
