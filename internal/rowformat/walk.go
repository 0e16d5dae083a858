package rowformat

import "iter"

// CheckObject accepts one valid JSON object.
func CheckObject(text []byte) error { return checkObject(text) }

// Members yields the names and values of a valid JSON object.
func Members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		name, value, rest := nextMember(object)
		for value != nil && yield(name, value) {
			name, value, rest = nextMember(rest)
		}
	}
}

// Elements yields the values of a valid JSON array.
func Elements(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := skipSpace(array); rest[0] != ']'; {
			if rest = skipSpace(rest[1:]); rest[0] == ']' {
				return
			}
			n := valueLen(rest)
			if !yield(rest[:n]) {
				return
			}
			rest = skipSpace(rest[n:])
		}
	}
}

// scalars yields the start and the end of each name, string, number and literal in valid JSON. It needs no
// recursion, however deep that is.
func scalars(text []byte) iter.Seq2[int, int] {
	return func(yield func(start, end int) bool) {
		for start := 0; start < len(text); {
			switch text[start] {
			case '{', '}', '[', ']', ',', ':', ' ', '\t', '\r', '\n':
				start++
				continue
			}
			end := valueEnd(text, start, 0)
			if !yield(start, end) {
				return
			}
			start = end
		}
	}
}
