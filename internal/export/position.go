package export

import "github.com/strandline/strandline/segment"

const (
	// zeroPosition has room for every epoch and sequence number.
	zeroPosition = "0000000000-00000000000000000000"
	epochDigits  = 10
)

// appendPosition appends EPOCH-SEQ with leading zeros, so that positions sort as text.
// With a dot, readers that infer types would round it to a float.
func appendPosition(b []byte, pos segment.Pos) []byte {
	b = append(b, zeroPosition...)
	text := b[len(b)-len(zeroPosition):]
	putDigits(text[:epochDigits], uint64(pos.Epoch))
	putDigits(text, uint64(pos.Seq))
	return b
}

// PlainPosition converts an exported position to EPOCH.SEQ, and returns other text unchanged.
func PlainPosition(text string) string {
	if len(text) != len(zeroPosition) || text[epochDigits] != zeroPosition[epochDigits] {
		return text
	}
	return text[:epochDigits] + "." + text[epochDigits+1:]
}

// putDigits writes n at the end of a field of zeros.
func putDigits(field []byte, n uint64) {
	for i := len(field) - 1; n > 0; i-- {
		field[i] = '0' + byte(n%10)
		n /= 10
	}
}
