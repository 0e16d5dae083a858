package rowformat

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf8"
)

const (
	wordBytes = 8
	// caseBits are set in every ASCII letter in lower case.
	caseBits = ' ' * ones
)

// textProbe rules out most data that lacks a text, without copying it to ignore case. It compares three
// of the text's bytes at eight positions at once. The zero value rules out nothing.
type textProbe struct {
	first, middle, last uint64 // each byte is repeated, with caseBits set
	text                []byte // with caseBits set
	span                int    // from first to last; middle is at half of it
	// aliases start the characters outside ASCII that can match the text's letters, as ß matches ss.
	aliases [][]byte
}

// newTextProbe uses the longest part of a case-folded text that is ASCII.
func newTextProbe(lower []byte) textProbe {
	var part []byte
	for field := range bytes.FieldsFuncSeq(lower, func(r rune) bool { return r >= utf8.RuneSelf }) {
		if len(field) > len(part) {
			part = field
		}
	}
	if len(part) < 2 {
		return textProbe{}
	}
	span := len(part) - 1
	repeated := func(c byte) uint64 { return uint64(c)*ones | caseBits }
	p := textProbe{first: repeated(part[0]), middle: repeated(part[span/2]), last: repeated(part[span]), span: span}
	p.aliases = startsOfAliases(part)
	for _, c := range part {
		p.text = append(p.text, c|' ')
	}
	return p
}

// excludes reports that data cannot have the text in any case.
func (p *textProbe) excludes(data []byte) bool {
	starts := len(data) - p.span
	if p.span == 0 || starts < wordBytes {
		return false
	}
	first, middle, last := data[:starts], data[p.span/2:][:starts], data[p.span:][:starts]
	a, b, c := p.first, p.middle, p.last
	var seen uint64
	differences := func(i int) uint64 {
		word := func(b []byte) uint64 { return binary.LittleEndian.Uint64(b[i:i+wordBytes]) | caseBits }
		seen |= word(first) | word(last)
		return (word(first) ^ a) | (word(middle) ^ b) | (word(last) ^ c)
	}
	for i := 0; i < starts; i += wordBytes {
		at := min(i, starts-wordBytes)
		if found := below(differences(at), 1) & highBits; found != 0 && p.startsAtAny(data[at:], found) {
			return false
		}
	}
	isASCII := seen&highBits == 0 && p.span <= starts // otherwise first and last leave a gap
	return isASCII || !slices.ContainsFunc(p.aliases, func(alias []byte) bool { return bytes.Contains(data, alias) })
}

// startsAtAny compares the whole text at the offsets of a word's high bits, because similar people share many bytes.
func (p *textProbe) startsAtAny(data []byte, offsets uint64) bool {
	for ; offsets != 0; offsets &= offsets - 1 {
		candidate := data[bits.TrailingZeros64(offsets)/8:][:len(p.text)]
		if slices.EqualFunc(candidate, p.text, func(c, want byte) bool { return c|' ' == want }) {
			return true
		}
	}
	return false
}
