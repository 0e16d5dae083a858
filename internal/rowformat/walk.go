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
