package rowformat

import (
	"bytes"
	"encoding/json"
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
	if spaceEnd(b, containerEnd(b, start, 1, '}', fields)) == len(b) {
		return true
	}
	if !json.Valid(b) {
		return false
	}
	for n := range fields { // the object is nested beyond maxNesting
		fields[n].found = lookup(b, fields[n].path)
	}
	return true
}

// byteAt returns 0, which JSON allows nowhere, for an offset outside b.
func byteAt(b []byte, i int) byte {
	if i < 0 || i >= len(b) {
		return 0
	}
	return b[i]
}

// spaceEnd skips white space. It leaves an invalid offset unchanged.
func spaceEnd(b []byte, i int) int {
	for i >= 0 && i < len(b) && b[i] <= ' ' && isSpace(b[i]) {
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
		return containerEnd(b, i, depth+1, '}', nil)
	case '[':
		return containerEnd(b, i, depth+1, ']', nil)
	case 't':
		return wordEnd(b, i, "true")
	case 'f':
		return wordEnd(b, i, "false")
	case 'n':
		return wordEnd(b, i, "null")
	}
	return numberEnd(b, i)
}

func containerEnd(b []byte, i, depth int, closer byte, fields []fieldSearch) int {
	if depth > maxNesting {
		return invalid
	}
	i = spaceEnd(b, i+1)
	if byteAt(b, i) == closer {
		return i + 1
	}
	for {
		nameStart, nameEnd := i, i
		if closer == '}' {
			nameEnd = stringEnd(b, i)
			i = spaceEnd(b, nameEnd)
			if byteAt(b, i) != ':' {
				return invalid
			}
			i = spaceEnd(b, i+1)
		}
		end := valueEnd(b, i, depth)
		if end == invalid {
			return invalid
		}
		for n := range fields {
			if name := b[nameStart:nameEnd]; fields[n].mayMatch(name) {
				fields[n].offer(unquote(name), b[i:end])
			}
		}
		i = spaceEnd(b, end)
		switch byteAt(b, i) {
		case closer:
			return i + 1
		case ',':
			i = spaceEnd(b, i+1)
		default:
			return invalid
		}
	}
}

func stringEnd(b []byte, i int) int {
	if byteAt(b, i) != '"' {
		return invalid
	}
	for i++; i != invalid; i = escapeEnd(b, i) {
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
	for byteAt(b, i)-'0' <= 9 {
		i++
	}
	if i == start {
		return invalid
	}
	return i
}
