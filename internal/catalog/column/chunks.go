package column

import (
	"math"

	"github.com/strandline/strandline/catalog"
)

// The 64-bit column chunks has Ref.Chunks in its lower half and Ref.SentBytes in its upper half. So the
// largest table needs no migration and no wider rows, and every format level uses the same statements.

// largeSentUnit is the unit of a size of 2 GiB or more, which is rounded down and stored negated.
const largeSentUnit = 1 << 16

// Chunks returns the value of a ref's column chunks.
func Chunks(r *catalog.Ref) int64 {
	sent := max(r.SentBytes, 0)
	if sent > math.MaxInt32 {
		sent = -min(sent/largeSentUnit, math.MaxInt32)
	}
	return sent<<32 | int64(r.Chunks)
}

func sentBytesIn(chunks int64) int64 {
	sent := chunks >> 32
	if sent < 0 {
		return -sent * largeSentUnit
	}
	return sent
}
