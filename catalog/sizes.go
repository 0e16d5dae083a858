package catalog

import "context"

// LiveObject is an object that refs name.
type LiveObject struct {
	Key       string
	LiveBytes int64
}

// Sizer estimates the stored size of live rows. A partly deleted ref counts in proportion
// to its remaining sequence numbers. The SQLite and PostgreSQL catalogs implement it.
type Sizer interface {
	// LiveBytes covers the deployment, and scans every ref.
	LiveBytes(ctx context.Context) (int64, error)
	// LiveObjects pages objects by key.
	LiveObjects(ctx context.Context, afterKey string, limit int) ([]LiveObject, error)
}
