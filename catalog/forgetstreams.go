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
	// Exclude03 also makes release 0.3.0 refuse the  Only PostgreSQL sees its processes.
	// Only package formatlevel sets it.
	Exclude03 bool
	// Exclude04 does the same for release 0.4.0.
	Exclude04 bool
	// Exclude05 does the same for release 0.5.0.
	Exclude05 bool
	// Exclude06 does the same for release 0.6.0.
	Exclude06 bool
}

// Forgetter removes finished streams.
type Forgetter interface {
	// ForgetStreams applies a batch of at most MaxPage streams, and returns how many it removed.
	// Any batch makes older releases refuse the catalog from then on. The first one therefore fails
	// with forgotten.ErrOlderProcess if such a process is seen to be connected.
	ForgetStreams(ctx context.Context, b ForgetBatch) (int, error)
}
