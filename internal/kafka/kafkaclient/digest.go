package kafkaclient

import (
	"hash/maphash"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Digest is two independent hashes. It is comparable only within one process.
type Digest [2]uint64

// digestSeeds are random, so no choice of records makes collisions likely.
var digestSeeds = [...]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

// DigestRecord returns the digest of a record's key, and that of its key, value and headers.
func DigestRecord[H kgo.RecordHeader | kmsg.Header](key, value []byte, headers []H) (ofKey, ofAll Digest) {
	ofKey = Digest{}.with(key)
	ofAll = ofKey.with(value)
	for _, header := range headers {
		h := kmsg.Header(header)
		ofAll = ofAll.with([]byte(h.Key)).with(h.Value)
	}
	return ofKey, ofAll
}

// with adds a field. It distinguishes a null field from an empty one.
func (d Digest) with(field []byte) Digest {
	for i, seed := range digestSeeds {
		var hash uint64
		if field != nil {
			hash = maphash.Bytes(seed, field)
		}
		d[i] = maphash.Comparable(seed, [2]uint64{d[i], hash})
	}
	return d
}

// Short returns one of the hashes, for callers that must save memory.
func (d Digest) Short() uint64 { return d[0] }
