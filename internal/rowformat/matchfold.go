package rowformat

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
)

// lastCasedRune ends the last plane of Unicode that has letters with a case.
const lastCasedRune = 0x1ffff

// foldTable is Unicode's full case folding for the characters outside ASCII, except that İ is a plain i.
type foldTable struct {
	folded  map[rune]string // only those that change
	toASCII []rune          // those whose folding has an ASCII letter, such as ß
}

var folding = sync.OnceValue(func() *foldTable {
	t, caser := &foldTable{folded: map[rune]string{}}, cases.Fold()
	for r := rune(utf8.RuneSelf); r <= lastCasedRune; r++ {
		lower := unicode.ToLower(r)
		if lower == r && unicode.ToUpper(r) == r && !unicode.IsLower(r) {
			continue
		}
		folded := caser.String(string(lower))
		if folded != string(r) {
			t.folded[r] = folded
		}
		if strings.ContainsFunc(folded, func(r rune) bool { return r < utf8.RuneSelf }) {
			t.toASCII = append(t.toASCII, r)
		}
	}
	return t
})

// startsOfAliases returns the first two bytes of each character outside ASCII that folds to any of some letters.
func startsOfAliases(letters []byte) (starts [][]byte) {
	t := folding()
	for _, r := range t.toASCII {
		if bytes.ContainsAny(letters, t.folded[r]) {
			starts = append(starts, []byte(string(r))[:2])
		}
	}
	return slices.CompactFunc(starts, bytes.Equal)
}

// appendFolded gives all cases of a text one spelling. It keeps invalid UTF-8, and takes ASCII a word at a time.
func appendFolded(dst, b []byte) []byte {
	table := folding().folded
	for len(b) > 0 {
		for len(b) >= wordBytes {
			w := binary.LittleEndian.Uint64(b)
			if w&highBits != 0 {
				break
			}
			upper := (w + (0x80-'A')*ones) &^ (w + (0x7f-'Z')*ones) & highBits
			dst, b = binary.LittleEndian.AppendUint64(dst, w|upper>>2), b[wordBytes:]
		}
		for stop := max(len(b)-wordBytes, 0); len(b) > stop; {
			r, size := utf8.DecodeRune(b)
			switch {
			case 'A' <= r && r <= 'Z':
				dst = append(dst, b[0]|' ')
			case size == 1:
				dst = append(dst, b[0])
			default:
				if folded, changes := table[r]; changes {
					dst = append(dst, folded...)
				} else {
					dst = append(dst, b[:size]...)
				}
			}
			b = b[size:]
		}
	}
	return dst
}
