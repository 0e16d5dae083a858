package rowformat

import (
	"bytes"
	"encoding/binary"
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
	span                int    // from first to last; middle is at half of it
	// Two letters outside ASCII are i and k in lower case.
	hasI, hasK bool
}

// newTextProbe uses the longest part of a text in lower case that only ASCII can match.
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
	p.hasI, p.hasK = bytes.ContainsRune(part, 'i'), bytes.ContainsRune(part, 'k')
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
	differences := func(i int) uint64 {
		word := func(b []byte) uint64 { return binary.LittleEndian.Uint64(b[i:i+wordBytes]) | caseBits }
		return (word(first) ^ a) | (word(middle) ^ b) | (word(last) ^ c)
	}
	found := below(differences(starts-wordBytes), 1)
	for i := 0; i < starts-wordBytes; i += wordBytes {
		found |= below(differences(i), 1)
	}
	if found&highBits != 0 {
		return false
	}
	mayFoldToASCII := p.hasI && bytes.Contains(data, []byte("\u0130")) || p.hasK && bytes.Contains(data, []byte("\u212a"))
	return !mayFoldToASCII
}
