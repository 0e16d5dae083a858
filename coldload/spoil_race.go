//go:build race

package coldload

// spoil overwrites a buffer that is given back, as the next range would: a test under -race
// whose code keeps a row's bytes beyond the loop's step sees it at once, and always.
func spoil(b []byte) {
	// The detector checks a copy much faster than the same bytes one by one.
	for n := copy(b, "\xdb"); n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}
