package streambatch

import "context"

// StreamSize is the live part of a stream, as catalog.Sizer estimates it. Lost rows do not count.
type StreamSize struct {
	Name        string
	Rows, Bytes int64
	// Estimated means that Rows includes a prorated part of a ref, or cleaned rows.
	Estimated bool
}

// ObjectSize sums the refs of one object. Except in LiveBytes, refs of deleted rows count too.
type ObjectSize struct {
	Key                 string
	Rows, Chunks, Bytes int64
	LiveBytes           int64
	// End is the offset after the last referenced chunk.
	End int64
}

// Sizer sums refs in the database. The SQLite and PostgreSQL catalogs implement it.
// Only the last page of a listing is short.
type Sizer interface {
	// StreamSizes pages by name through the streams with a prefix, including the empty ones.
	StreamSizes(ctx context.Context, prefix, after string, limit int) ([]StreamSize, error)
	// ObjectSizes pages by key through the referenced objects with a prefix.
	ObjectSizes(ctx context.Context, prefix, after string, limit int) ([]ObjectSize, error)
}
