package receipts

import (
	"context"

	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Host is everything that the check of receipts needs from the auditor. A pass calls it from one
// goroutine at a time, except for ChargeRead.
type Host interface {
	oldcopies.Deadlines
	Remains
	Sweeps
	// ChargeRead waits until the budget allows one request for some bytes.
	ChargeRead(ctx context.Context, bytes int64) error
	// Count adds n to a named counter.
	Count(name string, n int)
	// SetError records why an item of the duty failed. A nil error clears that.
	SetError(item string, err error)
}

// Remains finds what can outlast the objects that held some rows.
type Remains interface {
	// CheckBuckets requests the versioning of every bucket.
	CheckBuckets(ctx context.Context) []Bucket
	// MirrorKeys lists the objects of the mirror's keys.
	MirrorKeys(ctx context.Context) ([]string, error)
	// ExpireMirrorKeys has some of those deleted by the deadline of a purge. It returns the ones that
	// wait for an operator instead.
	ExpireMirrorKeys(ctx context.Context, keys []string) (held []string, err error)
}

// Sweeps applies the sweep, with its guards, to what a receipt's search has found.
type Sweeps interface {
	// ReclaimObject schedules the deletion of a compacted object that no ref or reap-check names. It
	// reports false if the object may be the only copy of live rows.
	ReclaimObject(ctx context.Context, store *objstore.Store, key string) (scheduled bool, err error)
	// DeleteStrays deletes the slots that were uploaded again after their deletion, at least a read grace ago.
	DeleteStrays(ctx context.Context, chain segment.Chain) error
}

// Bucket is whether a bucket keeps deleted objects.
type Bucket struct {
	Name string
	// Versioned means that it does, and Accepted that the operator allows it.
	Versioned, Accepted bool
	// Detail describes that setting. Without Versioned, it is a caveat or empty.
	Detail string
	// Err is why the bucket could not be checked.
	Err error
}
