package printable

import "github.com/dustin/go-humanize"

// Number is a type that things are counted in.
type Number interface {
	~int | ~uint32 | ~int64 | ~uint64
}

// Count formats a number of things that are named by their singular: 1 row, 1,234 rows.
func Count[T Number](n T, one string) string {
	if n != 1 {
		one += "s"
	}
	return humanize.Comma(int64(n)) + " " + one //nolint:gosec // counts are far below
}

// Bytes formats a size, such as 64 MiB.
func Bytes(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }
