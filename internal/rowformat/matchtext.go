package rowformat

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// foldWindow is the most that is copied at once to ignore case.
	foldWindow = 64 << 10
	// Up to fewTexts, a search for each is faster than one rolling hash.
	fewTexts = 4
	// maxEscapeLevels covers JSON in a string of JSON, twice over.
	maxEscapeLevels = 3

	hashFactor = 0x9e3779b97f4a7c15
)

// textSet finds any of many case-folded texts. It is immutable.
type textSet struct {
	// texts are sorted, and none starts with another. So only the last one that sorts at or before
	// some data can be its prefix.
	texts             [][]byte
	shortest, longest int

	probe textProbe // the zero value for several texts

	// filter has two bits for the hash of the first shortest bytes of each text.
	filter  []uint64
	shift   int
	leaving uint64 // the weight of the byte that leaves the hash
}

func newTextSet(texts []string) *textSet {
	if len(texts) == 0 {
		return nil
	}
	lower := make([][]byte, len(texts))
	for i, text := range texts {
		lower[i] = appendFolded(make([]byte, 0, len(text)), []byte(text))
	}
	slices.SortFunc(lower, bytes.Compare)
	s := &textSet{texts: lower[:0], shortest: len(lower[0]), leaving: 1}
	for _, text := range lower {
		if n := len(s.texts); n == 0 || !bytes.HasPrefix(text, s.texts[n-1]) {
			s.texts = append(s.texts, text)
			s.shortest, s.longest = min(s.shortest, len(text)), max(s.longest, len(text))
		}
	}
	if len(s.texts) == 1 {
		s.probe = newTextProbe(s.texts[0])
	}
	wordBits := max(bits.Len(uint(len(s.texts)))-1, 10)
	s.filter, s.shift = make([]uint64, 1<<wordBits), 64-wordBits
	for _, text := range s.texts {
		word, mask := s.bitsOf(hashOf(text[:s.shortest]))
		*word |= mask
	}
	for range s.shortest {
		s.leaving *= hashFactor
	}
	return s
}

func hashOf(b []byte) (h uint64) {
	for _, c := range b {
		h = h*hashFactor + uint64(c)
	}
	return h
}

func (s *textSet) bitsOf(hash uint64) (word *uint64, mask uint64) {
	hash *= hashFactor
	return &s.filter[hash>>(s.shift&63)], 1<<(hash>>32&63) | 1<<(hash>>26&63)
}

func (s *textSet) in(lower []byte) bool {
	if len(s.texts) <= fewTexts {
		return slices.ContainsFunc(s.texts, func(text []byte) bool { return bytes.Contains(lower, text) })
	}
	if len(lower) < s.shortest {
		return false
	}
	hash := hashOf(lower[:s.shortest])
	for i := 0; ; i++ {
		if word, mask := s.bitsOf(hash); *word&mask == mask && s.starts(lower[i:]) {
			return true
		}
		if i+s.shortest == len(lower) {
			return false
		}
		hash = hash*hashFactor + (uint64(lower[i+s.shortest]) - uint64(lower[i])*s.leaving)
	}
}

func (s *textSet) starts(lower []byte) bool {
	i, exact := slices.BinarySearchFunc(s.texts, lower, bytes.Compare)
	return exact || i > 0 && bytes.HasPrefix(lower, s.texts[i-1])
}

// textMatcher is the part of a Matcher for Criteria.Contains.
type textMatcher struct {
	set              *textSet // nil without texts
	lower, unescaped []byte
}

func (m *textMatcher) match(data []byte) bool {
	if m.set == nil {
		return false
	}
	for level := 0; !m.inAnyCase(data); level++ {
		if level == maxEscapeLevels || bytes.IndexByte(data, '\\') < 0 {
			return false
		}
		m.unescaped = appendUnescaped(m.unescaped[:0], data) // in place from the second level on
		if len(m.unescaped) == len(data) {
			return false
		}
		data = m.unescaped
	}
	return true
}

func (m *textMatcher) inAnyCase(data []byte) bool {
	if m.set.probe.excludes(data) {
		return false
	}
	overlap := utf8.UTFMax * m.set.longest // a letter can be longer in upper case
	for start := 0; start < len(data); start += foldWindow {
		m.lower = appendFolded(m.lower[:0], data[start:min(start+foldWindow+overlap, len(data))])
		if m.set.in(m.lower) {
			return true
		}
	}
	return false
}

// appendUnescaped replaces JSON's escapes, and keeps any other backslash. The result is never longer than b.
func appendUnescaped(dst, b []byte) []byte {
	for {
		at := bytes.IndexByte(b, '\\')
		if at < 0 {
			return append(dst, b...)
		}
		r, size := decodeEscape(b[at:])
		dst, b = utf8.AppendRune(append(dst, b[:at]...), r), b[at+size:]
	}
}

func decodeEscape(b []byte) (r rune, size int) {
	if i := strings.IndexByte(`"\/bfnrt`, byteAt(b, 1)); i >= 0 {
		return rune("\"\\/\b\f\n\r\t"[i]), 2
	}
	r, ok := codeUnit(b)
	if !ok {
		return '\\', 1
	}
	low, _ := codeUnit(b[6:])
	if pair := utf16.DecodeRune(r, low); pair != utf8.RuneError {
		return pair, 12
	}
	return r, 6
}

// codeUnit reads \uXXXX.
func codeUnit(b []byte) (_ rune, ok bool) {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	var unit [2]byte
	_, err := hex.Decode(unit[:], b[2:6])
	return rune(binary.BigEndian.Uint16(unit[:])), err == nil
}
