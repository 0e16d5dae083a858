package rowformat

import (
	"encoding/binary"
	"math/bits"
)

// The functions here examine eight bytes at a time, as one little-endian word.
const (
	ones     = 0x0101010101010101
	highBits = 0x8080808080808080
)

func wordAt(b []byte, i int) uint64 { return binary.LittleEndian.Uint64(b[i : i+8 : i+8]) }

// firstBytes masks the first n bytes of a word.
func firstBytes(n int) uint64 { return 1<<(8*n) - 1 }

// below sets the high bit of the first byte of word that is less than n, and of no earlier byte.
// Its other bits are meaningless.
func below(word, n uint64) uint64 { return (word - n*ones) &^ word }

// equal is like below, for the first byte that equals c.
func equal(word, c uint64) uint64 { return below(word^c*ones, 1) }

// literalEnds is like below, for the first quote, backslash or control character. Flipping one bit
// turns the quote into a space, and leaves control characters below it.
func literalEnds(word uint64) uint64 {
	return (((word ^ 2*ones) - (' '+1)*ones) | ((word ^ '\\'*ones) - ones)) &^ word & highBits
}

// literalPrefix returns the number of bytes before the first quote, backslash or control character.
func literalPrefix(b []byte) int {
	i := 0
	for ; i+8 <= len(b); i += 8 {
		if found := literalEnds(binary.LittleEndian.Uint64(b[i : i+8])); found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for i < len(b) && b[i] >= ' ' && b[i] != '"' && b[i] != '\\' {
		i++
	}
	return i
}

// printablePrefix returns the length of some prefix that is ASCII without control characters. It is all
// of such a text, unless that is short.
func printablePrefix(b []byte) int {
	const blockBytes = 32
	isPrintable := func(block *[blockBytes]byte) bool {
		// Subtracting a space sets the high bit of the first control character.
		flagged := func(i int) uint64 { w := wordAt(block[:], i); return w | (w - ' '*ones) }
		return (flagged(0)|flagged(8)|flagged(16)|flagged(24))&highBits == 0
	}
	i := 0
	for ; i < len(b)-blockBytes; i += blockBytes {
		if !isPrintable((*[blockBytes]byte)(b[i:])) {
			return i
		}
	}
	if len(b) >= blockBytes && isPrintable((*[blockBytes]byte)(b[len(b)-blockBytes:])) {
		return len(b)
	}
	return i
}

// nonDigits is like literalEnds, for the first byte that is no digit.
func nonDigits(word uint64) uint64 {
	values := word ^ '0'*ones
	return (values | (values + (0x80-10)*ones)) & highBits
}

// UnescapedPrefix returns the number of bytes before the first that encoding/json may escape in
// valid UTF-8. That includes 0xe2, with which U+2028 and U+2029 begin.
func UnescapedPrefix(b []byte) int {
	i := 0
	for ; i+8 <= len(b); i += 8 {
		w := binary.LittleEndian.Uint64(b[i : i+8])
		// The quote differs from & in one bit, and so does < from >.
		found := below(w, ' ') | equal(w|4*ones, '&') | equal(w|2*ones, '>') | equal(w, '\\') | equal(w, 0xe2)
		if found &= highBits; found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for i < len(b) && b[i] >= ' ' && b[i]|4 != '&' && b[i]|2 != '>' && b[i] != '\\' && b[i] != 0xe2 {
		i++
	}
	return i
}
