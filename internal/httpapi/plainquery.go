package httpapi

import (
	"net/url"
	"slices"
	"strings"
)

// maxPlainQuery keeps a plain query far below the limit of package url on the number of parameters.
const maxPlainQuery = 1 << 10

// isPlainQuery reports whether a query needs no decoding. Several layers look at the query of each
// append, and can read a plain one without building a map.
func isPlainQuery(raw string) bool {
	return len(raw) <= maxPlainQuery && !strings.ContainsAny(raw, "%+;")
}

// queryValue returns the first value of a parameter, as URL.Query().Get does.
func queryValue(raw, name string) string {
	if !isPlainQuery(raw) {
		return (&url.URL{RawQuery: raw}).Query().Get(name)
	}
	for pair := range strings.SplitSeq(raw, "&") {
		key, value, _ := strings.Cut(pair, "=")
		if key == name {
			return value
		}
	}
	return ""
}

// plainlyKnown reports whether a query is plain, and has only known parameters, each at most once.
func plainlyKnown(raw string, known []string) bool {
	if !isPlainQuery(raw) {
		return false
	}
	seen := make([]string, 0, 8)
	for pair := range strings.SplitSeq(raw, "&") {
		key, _, _ := strings.Cut(pair, "=")
		if !slices.Contains(known, key) || slices.Contains(seen, key) {
			return false
		}
		seen = append(seen, key)
	}
	return true
}
