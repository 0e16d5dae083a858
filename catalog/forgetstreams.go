package catalog

import "context"

// ForgetBatch is one transaction of ForgetStreams.
type ForgetBatch struct {
	// Streams are removed if they are as given, and have no ref and no teardown marker.
	Streams []Stream
	// Burned are keys whose intents are removed with their markers, if they are burned.
	Burned []string
	// Events get a new subject and detail.
	Events []AuditRow
	// Force skips the check for older processes.
	Force bool
	// Exclude06 makes releases up to 0.6.0 refuse the catalog. Only PostgreSQL sees their processes.
	// Only package formatlevel sets it.
	Exclude06 bool
	// Exclude07 does the same for release 0.7.0.
	Exclude07 bool
}

// Forgetter removes finished streams.
type Forgetter interface {
	// ForgetStreams applies a batch of at most MaxPage streams, and returns how many it removed.
	// The first batch that excludes a release fails with forgotten.ErrOlderProcess if such a process is seen.
	ForgetStreams(ctx context.Context, b ForgetBatch) (int, error)
}
