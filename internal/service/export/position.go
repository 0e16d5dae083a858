package export

import "github.com/strandline/strandline/segment"

const (
	// zeroPosition has room for every epoch and sequence number.
	zeroPosition = "0000000000.00000000000000000000"
	epochDigits  = 10
)

// appendPosition appends EPOCH.SEQ with leading zeros, so that positions sort as text.
func appendPosition(b []byte, pos segment.Pos) []byte {
	b = append(b, zeroPosition...)
	text := b[len(b)-len(zeroPosition):]
	putDigits(text[:epochDigits], uint64(pos.Epoch))
	putDigits(text, uint64(pos.Seq))
	return b
}

// putDigits writes n at the end of a field of zeros.
func putDigits(field []byte, n uint64) {
	for i := len(field) - 1; n > 0; i-- {
		field[i] = '0' + byte(n%10)
		n /= 10
	}
}
