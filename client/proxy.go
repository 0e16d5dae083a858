package client

import "strings"

// pathHeader repeats a request's path, for the server to compare. A name is one escaped segment of a
// path, and a proxy that decodes it can turn the path into that of another resource: stream
// "a/cursors/c" into a cursor, or "a/../b" into stream "b".
const pathHeader = "Strandline-Path"

// proxyCanChange reports whether decoding would change a path's segments. Some proxies take a
// backslash for a slash, or decode twice.
func proxyCanChange(path string) bool {
	if !strings.Contains(path, "%") {
		return false
	}
	for part := range strings.SplitSeq(path, "/") {
		if part == "%2E" || part == "%2E%2E" {
			return true
		}
	}
	return strings.Contains(path, "%2F") || strings.Contains(path, "%5C") || strings.Contains(path, "%25")
}
