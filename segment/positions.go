package segment

import (
	"encoding/binary"
	"math"
)

// PositionsType is the media type of the compact response to appends to many streams that have all succeeded. It is
// sent in base64, which no gateway re-encodes. It has unsigned varints: the number of shards, then for each append:
//
//	epoch  shard  term  first seq  rows  flags (1: repeated, 2: pending)
const PositionsType = "application/vnd.strandline.positions"

// Position is one append's part of a PositionsType body.
type Position struct {
	Chain             Chain
	Term              Term
	First             Seq
	Rows              int
	Repeated, Pending bool
}

const (
	positionRepeated = 1 << iota
	positionPending
)

// BeginPositions appends the start of a PositionsType body.
func BeginPositions(dst []byte, shards uint32) []byte {
	return binary.AppendUvarint(dst, uint64(shards))
}

// AppendPosition appends the next position of a PositionsType body.
func AppendPosition(dst []byte, p *Position) []byte {
	var flags uint64
	if p.Repeated {
		flags |= positionRepeated
	}
	if p.Pending {
		flags |= positionPending
	}
	for _, n := range [...]uint64{uint64(p.Chain.Epoch), uint64(p.Chain.Shard), uint64(p.Term), uint64(p.First), uint64(p.Rows), flags} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// DecodePositions reads a PositionsType body, which must have exactly one position for each element of into.
func DecodePositions(body []byte, into []Position) (shards uint32, ok bool) {
	ok = true
	next := func(least, most uint64) uint64 {
		n, size := binary.Uvarint(body)
		if size <= 0 || n < least || n > most {
			ok = false
			return 0
		}
		body = body[size:]
		return n
	}
	shards = uint32(next(1, math.MaxUint32))
	for i := range into {
		p := &into[i]
		p.Chain.Epoch, p.Chain.Shard = Epoch(next(1, math.MaxUint32)), Shard(next(0, math.MaxUint32))
		p.Term, p.First, p.Rows = Term(next(0, math.MaxInt64)), Seq(next(1, math.MaxInt64)), int(next(1, math.MaxInt32))
		flags := next(0, positionRepeated|positionPending)
		p.Repeated, p.Pending = flags&positionRepeated != 0, flags&positionPending != 0
	}
	return shards, ok && len(body) == 0
}
