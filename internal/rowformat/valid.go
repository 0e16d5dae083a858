package rowformat

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"math/bits"
	"strings"
)

const (
	// maxNesting keeps the stack small. Deeper values are left to json.Valid, which does not recurse.
	maxNesting = 64
	// invalid is what the functions here return in place of an offset.
	invalid = -1
)

// validJSON accepts exactly what json.Valid does. It is several times faster, because it skips
// through strings a word at a time.
func validJSON(b []byte) bool {
	end := valueEnd(b, spaceEnd(b, 0), 0)
	return spaceEnd(b, end) == len(b) || json.Valid(b)
}

// scanObject reports whether b is a valid JSON object, and finds fields in the same pass.
func scanObject(b []byte, fields []fieldSearch) bool {
	start := spaceEnd(b, 0)
	if byteAt(b, start) != '{' {
		return false
	}
	if spaceEnd(b, objectEnd(b, start, 1, fields)) == len(b) {
		return true
	}
	if !json.Valid(b) {
		return false
	}
	for n := range fields { // the object is nested beyond maxNesting
		for name, value, rest := nextMember(b); value != nil; name, value, rest = nextMember(rest) {
			fields[n].offer(name, value)
		}
	}
	return true
}

// byteAt returns 0, which JSON allows nowhere, for an offset outside b.
func byteAt(b []byte, i int) byte {
	if uint(i) < uint(len(b)) {
		return b[i]
	}
	return 0
}

// spaceEnd skips white space. It leaves an invalid offset unchanged.
func spaceEnd(b []byte, i int) int {
	for uint(i) < uint(len(b)) && b[i] <= ' ' && isSpace(b[i]) {
		i++
	}
	return i
}

// valueEnd returns the offset after the value that starts at i, inside depth objects and arrays.
func valueEnd(b []byte, i, depth int) int {
	switch byteAt(b, i) {
	case '"':
		return stringEnd(b, i)
	case '{':
		return objectEnd(b, i, depth+1, nil)
	case '[':
		return arrayEnd(b, i, depth+1)
	case 't':
		return wordEnd(b, i, "true")
	case 'f':
		return wordEnd(b, i, "false")
	case 'n':
		return wordEnd(b, i, "null")
	}
	return numberEnd(b, i)
}

// objectEnd offers the members to fields.
func objectEnd(b []byte, i, depth int, fields []fieldSearch) int {
	if depth > maxNesting {
		return invalid
	}
	i = spaceEnd(b, i+1)
	if byteAt(b, i) == '}' {
		return i + 1
	}
	for {
		nameStart, nameEnd := i, stringEnd(b, i)
		i = afterPunctuation(b, nameEnd, ':')
		var end int
		if byteAt(b, i) == '"' {
			end = stringEnd(b, i)
		} else {
			end = valueEnd(b, i, depth)
		}
		if end == invalid {
			return invalid
		}
		for n := range fields {
			if fields[n].mayMatch(b[nameStart+1]) {
				fields[n].offer(unquote(b[nameStart:nameEnd]), b[i:end])
			}
		}
		if i = afterPunctuation(b, end, ','); i == invalid {
			return afterCloser(b, end, '}')
		}
	}
}

func arrayEnd(b []byte, i, depth int) int {
	if depth > maxNesting {
		return invalid
	}
	i = spaceEnd(b, i+1)
	if byteAt(b, i) == ']' {
		return i + 1
	}
	for {
		end := valueEnd(b, i, depth)
		if i = afterPunctuation(b, end, ','); i == invalid {
			return afterCloser(b, end, ']')
		}
	}
}

// afterPunctuation skips c and the white space around it.
func afterPunctuation(b []byte, i int, c byte) int {
	for seen := false; uint(i) < uint(len(b)); i++ {
		switch next := b[i]; {
		case next == c && !seen:
			seen = true
		case next <= ' ' && isSpace(next):
		case seen:
			return i
		default:
			return invalid
		}
	}
	return invalid
}

func afterCloser(b []byte, i int, closer byte) int {
	i = spaceEnd(b, i)
	if byteAt(b, i) != closer {
		return invalid
	}
	return i + 1
}

// stringEnd makes no call for a string without escapes, unless it ends in the last word of b.
func stringEnd(b []byte, i int) int {
	if byteAt(b, i) != '"' {
		return invalid
	}
	for i++; i <= len(b)-8; i += 8 {
		if found := literalEnds(binary.LittleEndian.Uint64(b[i : i+8 : i+8])); found != 0 {
			i += bits.TrailingZeros64(found) / 8
			if b[i] == '"' {
				return i + 1
			}
			break
		}
	}
	return stringRestEnd(b, i)
}

// stringRestEnd starts inside a string, but not inside an escape.
func stringRestEnd(b []byte, i int) int {
	for ; i != invalid; i = escapeEnd(b, i) {
		i += literalPrefix(b[i:])
		if byteAt(b, i) == '"' {
			return i + 1
		}
	}
	return invalid
}

func escapeEnd(b []byte, i int) int {
	if byteAt(b, i) != '\\' {
		return invalid
	}
	switch byteAt(b, i+1) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return i + 2
	case 'u':
		for digit := range 4 {
			if strings.IndexByte("0123456789abcdefABCDEF", byteAt(b, i+2+digit)) < 0 {
				return invalid
			}
		}
		return i + 6
	}
	return invalid
}

func wordEnd(b []byte, i int, word string) int {
	if !bytes.HasPrefix(b[i:], []byte(word)) {
		return invalid
	}
	return i + len(word)
}

func numberEnd(b []byte, i int) int {
	if byteAt(b, i) == '-' {
		i++
	}
	if byteAt(b, i) == '0' {
		i++
	} else {
		i = digitsEnd(b, i)
	}
	if byteAt(b, i) == '.' {
		i = digitsEnd(b, i+1)
	}
	if c := byteAt(b, i); c != 'e' && c != 'E' {
		return i
	}
	if sign := byteAt(b, i+1); sign == '+' || sign == '-' {
		i++
	}
	return digitsEnd(b, i+1)
}

// digitsEnd requires at least one digit.
func digitsEnd(b []byte, start int) int {
	i := start
	if 0 <= i && i <= len(b)-8 {
		i += bits.TrailingZeros64(nonDigits(wordAt(b, i))) / 8
	}
	for byteAt(b, i)-'0' <= 9 {
		i++
	}
	if i == start {
		return invalid
	}
	return i
}
