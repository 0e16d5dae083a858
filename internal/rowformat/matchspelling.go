package rowformat

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

const (
	// dotlessI represents ı in a canonical text, which has no other capitals.
	dotlessI     = 'I'
	combiningDot = '\u0307'

	pageRunes = 256
	// lastChangedRune ends the last plane of Unicode that has a case or a decomposition.
	lastChangedRune = 0x2ffff
)

// canonicalRune is a character in lower case, and with its accents decomposed.
type canonicalRune struct {
	text string
	// The combining classes of its first and last part show when accents need sorting.
	first, last uint8
}

// speller gives all cases and both Unicode forms of a text one canonical spelling. It fills its table
// as characters occur, and is safe for concurrent use.
type speller struct {
	pages [lastChangedRune/pageRunes + 1]atomic.Pointer[[pageRunes]canonicalRune]
}

func (s *speller) canonicalOf(r rune) *canonicalRune {
	slot := &s.pages[r/pageRunes]
	page := slot.Load()
	if page == nil {
		page = new([pageRunes]canonicalRune)
		for i := range page {
			page[i] = newCanonicalRune(r - r%pageRunes + rune(i))
		}
		slot.Store(page)
	}
	return &page[r%pageRunes]
}

func newCanonicalRune(r rune) canonicalRune {
	switch r {
	case 'ı':
		return canonicalRune{text: string(dotlessI)}
	case 'İ':
		return canonicalRune{text: "i"}
	case '\u00a0', '\u202f': // spaces that do not break
		return canonicalRune{text: " "}
	case '’':
		return canonicalRune{text: "'"}
	}
	text := norm.NFD.Bytes(appendFolded(nil, norm.NFD.Bytes([]byte(string(r)))))
	_, size := utf8.DecodeLastRune(text)
	return canonicalRune{text: string(text), first: norm.NFD.Properties(text).CCC(), last: norm.NFD.Properties(text[len(text)-size:]).CCC()}
}

// appendCanonical takes a byte that is not valid UTF-8 for Latin-1, as in Ren%E9e.
func (s *speller) appendCanonical(dst, b []byte) []byte {
	start, unsorted := len(dst), false
	var lastClass uint8
	for len(b) > 0 {
		dst = slices.Grow(dst, len(b))
		if n := lowerASCIIWords(dst[len(dst):cap(dst)], b); n > 0 {
			dst, b, lastClass = dst[:len(dst)+n], b[n:], 0
		}
		for stop := max(len(b)-wordBytes, 0); len(b) > stop; {
			if c := b[0]; c < utf8.RuneSelf {
				if 'A' <= c && c <= 'Z' {
					c |= ' '
				}
				dst, b, lastClass = append(dst, c), b[1:], 0
				continue
			}
			r, size := utf8.DecodeRune(b)
			if size == 1 {
				r = rune(b[0])
			}
			switch {
			case r > lastChangedRune:
				dst, lastClass = append(dst, b[:size]...), 0
			case r == combiningDot && len(dst) > start && dst[len(dst)-1] == 'i': // a decomposed İ
			default:
				c := s.canonicalOf(r)
				unsorted = unsorted || c.first != 0 && c.first < lastClass
				dst, lastClass = append(dst, c.text...), c.last
			}
			b = b[size:]
		}
	}
	if unsorted {
		return append(dst[:start], norm.NFD.Bytes(dst[start:])...)
	}
	return dst
}

// lowerASCIIWords copies words to dst in lower case until one is not ASCII, and returns the number of bytes.
func lowerASCIIWords(dst, b []byte) (n int) {
	dst = dst[:len(b)]
	for ; n <= len(b)-wordBytes; n += wordBytes {
		w := binary.LittleEndian.Uint64(b[n : n+wordBytes : n+wordBytes])
		if w&highBits != 0 {
			break
		}
		upper := (w + (0x80-'A')*ones) &^ (w + (0x7f-'Z')*ones) & highBits
		binary.LittleEndian.PutUint64(dst[n:n+wordBytes:n+wordBytes], w|upper>>2)
	}
	return n
}

// loosen changes a canonical text in place to the form that is searched, in which a plus sign is a space
// and ı is i. Whether those differences matter is decided for each hit.
func loosen(text []byte) []byte {
	replaceByte(text, '+', ' ')
	replaceByte(text, dotlessI, 'i')
	return text
}

// squeeze replaces each run of white space with one space, in place.
func squeeze(text []byte) []byte {
	done := squeezedPrefix(text)
	for at := done; at < len(text); {
		c := text[at]
		if c <= ' ' || c >= utf8.RuneSelf {
			if r, size := utf8.DecodeRune(text[at:]); unicode.IsSpace(r) {
				if at += size; done == 0 || text[done-1] != ' ' {
					text[done], done = ' ', done+1
				}
				continue
			}
		}
		text[done], done, at = c, done+1, at+1
	}
	return text[:done]
}

// squeezedPrefix skips ASCII that has neither a control character nor two spaces in a row, a word at a time.
func squeezedPrefix(text []byte) (n int) {
	const spaces = ' ' * ones
	for ; n+wordBytes < len(text); n += wordBytes {
		w, next := binary.LittleEndian.Uint64(text[n:]), binary.LittleEndian.Uint64(text[n+1:])
		if (w|below(w, ' ')|below((w^spaces)|(next^spaces), 1))&highBits != 0 {
			break
		}
	}
	return n
}

// trimText removes the outer white space of a value, including what cannot be seen.
func trimText(value string) string {
	return strings.TrimFunc(value, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' })
}

func replaceByte(text []byte, from, to byte) {
	for at := bytes.IndexByte(text, from); at >= 0; at = bytes.IndexByte(text, from) {
		text[at], text = to, text[at+1:]
	}
}

// spells reports whether a text is a value, or that value with a plus sign for a space, as in a URL.
func spells(text, value []byte) bool {
	if len(text) != len(value) {
		return false
	}
	for i, c := range text {
		if plusForSpace := c == '+' && value[i] == ' '; c != value[i] && !plusForSpace {
			return false
		}
	}
	return true
}

// maxDecodeLevels covers a URL inside a URL, in JSON inside a string of JSON.
const maxDecodeLevels = 4

// escapeRule says what a backslash before a letter means. CORP\tom has no tab.
type escapeRule uint8

const (
	lettersAreEscapes escapeRule = iota
	lettersAreEscapesInQuotes
)

func hasEscapes(b []byte) bool { return bytes.IndexByte(b, '\\') >= 0 || bytes.IndexByte(b, '%') >= 0 }

// appendDecoded replaces one level of JSON's escapes, %HH and \xHH. The result is shorter than b if b has
// any, and otherwise equal. So dst can be b[:0].
func appendDecoded(dst, b []byte, rule escapeRule) []byte {
	letters := rule == lettersAreEscapes
	backslash, percent := indexOrEnd(b, 0, '\\'), indexOrEnd(b, 0, '%')
	for done := 0; ; {
		if backslash < done {
			backslash = indexOrEnd(b, done, '\\')
		}
		if percent < done {
			percent = indexOrEnd(b, done, '%')
		}
		at := min(backslash, percent)
		letters = letters || bytes.IndexByte(b[done:at], '"') >= 0
		dst = append(dst, b[done:at]...)
		if at == len(b) {
			return dst
		}
		var size int
		dst, size = appendEscape(dst, b[at:], letters)
		done = at + size
	}
}

// indexOrEnd returns len(b) if there is no c.
func indexOrEnd(b []byte, from int, c byte) int {
	if at := bytes.IndexByte(b[from:], c); at >= 0 {
		return from + at
	}
	return len(b)
}

// appendEscape decodes the escape that b starts with, or copies one byte.
func appendEscape(dst, b []byte, letters bool) (_ []byte, size int) {
	next := byteAt(b, 1)
	if b[0] == '\\' && next != 'x' {
		if isLetter := 'a' <= next && next <= 't'; isLetter && !letters {
			return append(dst, b[0]), 1
		}
		r, size := decodeEscape(b)
		return utf8.AppendRune(dst, r), size
	}
	size = len("%HH")
	if b[0] == '\\' {
		size = len(`\xHH`)
	}
	if len(b) < size || !isHex(rune(b[size-2])) || !isHex(rune(b[size-1])) {
		return append(dst, b[0]), 1
	}
	var decoded [1]byte
	_, _ = hex.Decode(decoded[:], b[size-2:size]) // the digits were checked
	return append(dst, decoded[0]), size
}

// appendFullyDecoded is appendDecoded for all levels.
func appendFullyDecoded(dst, b []byte) []byte {
	start := len(dst)
	dst = append(dst, b...)
	for level := 0; level < maxDecodeLevels && hasEscapes(dst[start:]); level++ {
		dst = appendDecoded(dst[:start], dst[start:], lettersAreEscapesInQuotes)
	}
	return dst
}

// dataKind says whether a search for text can find all that some data holds.
type dataKind uint8

const (
	utf8Text dataKind = iota
	// otherText has no control characters, but is not UTF-8.
	otherText
	binaryData
)

// textControls has a bit for each control character that text files and terminals use.
const textControls = 1<<'\t' | 1<<'\n' | 1<<'\v' | 1<<'\f' | 1<<'\r' | 1<<'\x1b'

func kindOf(data []byte) dataKind {
	start := printablePrefix(data)
	if start == len(data) {
		return utf8Text
	}
	data = data[start:]
	rest := data
	for ; len(rest) >= wordBytes; rest = rest[wordBytes:] {
		if below(wordAt(rest, 0), ' ')&highBits != 0 && hasBinaryControl(rest[:wordBytes]) {
			return binaryData
		}
	}
	switch {
	case hasBinaryControl(rest):
		return binaryData
	case !utf8.Valid(data):
		return otherText
	}
	return utf8Text
}

func isBinaryControl(c byte) bool { return c < ' ' && uint32(textControls)>>c&1 == 0 }

func hasBinaryControl(b []byte) bool {
	for _, c := range b {
		if isBinaryControl(c) {
			return true
		}
	}
	return false
}
