package catalog

import "context"

// LiveObject is an object that refs name.
type LiveObject struct {
	Key       string
	LiveBytes int64
}

// Sizer estimates the stored size of live rows. A partly deleted ref counts in proportion
// to its remaining sequence numbers. Only the last page of a listing is short.
type Sizer interface {
	// LiveBytes covers the deployment, and scans every ref.
	LiveBytes(ctx context.Context) (int64, error)
	// LiveObjects pages objects by key.
	LiveObjects(ctx context.Context, afterKey string, limit int) ([]LiveObject, error)
	// StreamSizes pages by name through the streams with a prefix, including the empty ones.
	StreamSizes(ctx context.Context, prefix, after string, limit int) ([]StreamSize, error)
	// ObjectSizes pages by key through the referenced objects with a prefix.
	ObjectSizes(ctx context.Context, prefix, after string, limit int) ([]ObjectSize, error)
}

// StreamSize is the live part of a stream, as Sizer estimates it. Lost rows do not count.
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
