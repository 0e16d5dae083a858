package topic

import (
	"errors"
	"fmt"
	"sync/atomic"
)

// The errors of imports. After any of them, nothing was stored, unless ErrUncertain accompanies it.
var (
	// ErrImporting means that only an importer may write to the topic.
	ErrImporting = errors.New("the topic is being imported")
	// ErrImportOffset means that Imported.From is not the partition's next offset.
	ErrImportOffset = errors.New("the imported records do not start at the partition's end")
	// ErrImportStopped means that the partition accepts no more imported records until its topic is deleted.
	ErrImportStopped = errors.New("the import cannot continue")
)

// CheckImport returns ErrImportStopped if a partition has skipped offsets. An importer that continued
// before that gap would restore deleted records, and one that continued after it would leave some out.
func (e End) CheckImport(stream string) error {
	if e.Skipped == (Gap{}) && !e.RefillDeleted {
		return nil
	}
	return fmt.Errorf("%w: records of %q were deleted or expired, and the offset after them was lost with an object or the catalog; "+
		"delete the topic and import it again, or keep the incomplete copy with strandline topics import --abandon", ErrImportStopped, stream)
}

// Imported is the offsets [From, To) of a partition in another cluster. Those without a record are
// stored as gaps.
type Imported struct {
	From, To int64
	// Trimmed makes To the partition's first offset. From is then 0, and there are no batches.
	Trimmed bool
	// TopicID is required with Trimmed. Unless that topic is being imported, the result is ErrClosed.
	TopicID string
	// Batches have ascending offsets, which are kept, as are their times. Only Records, Packed and
	// SentBytes are used. The offsets of a packed batch are consecutive.
	Batches []Batch
	// Closed is as in Batch.
	Closed *atomic.Bool
}
