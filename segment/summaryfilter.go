package segment

import (
	"encoding/base64"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// filterPrefix starts a summary that is a Bloom filter of stream names. It wrongly includes
// 0.1% of other names at 300 streams, and 5% at 1,000.
const filterPrefix = "bloom:"

// filterBits returns the bits that a stream sets.
func filterBits(stream string) (bits [4]uint64) {
	hash := xxhash.Sum64String(filterPrefix + stream) // independent of the hash that picks the shard
	for i := range bits {
		bits[i], hash = hash%(8*maxSummaryBytes), hash/(8*maxSummaryBytes)
	}
	return bits
}

func (f *Footer) streamFilter() string {
	var filter [maxSummaryBytes]byte
	for i := range f.Chunks {
		for _, bit := range filterBits(f.Chunks[i].Stream) {
			filter[bit/8] |= 1 << (bit % 8)
		}
	}
	return filterPrefix + base64.RawURLEncoding.EncodeToString(filter[:])
}

// SummaryExcludes reports whether a summary is a filter and proves that its slot has no rows of
// the stream.
func SummaryExcludes(summary, stream string) bool {
	text, ok := strings.CutPrefix(summary, filterPrefix)
	filter, err := base64.RawURLEncoding.DecodeString(text)
	if !ok || err != nil || len(filter) != maxSummaryBytes {
		return false
	}
	for _, bit := range filterBits(stream) {
		if filter[bit/8]&(1<<(bit%8)) == 0 {
			return true
		}
	}
	return false
}
