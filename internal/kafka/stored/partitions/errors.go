package partitions

import "errors"

var (
	// ErrNotLoaded means that the caller must call Shard.Load and then repeat the append.
	ErrNotLoaded = errors.New("the partition's next offset is not loaded")
	// ErrRecheck means that a batch may have become its producer's next one, so the caller must start again.
	ErrRecheck = errors.New("the producer's last batch has changed")
	// ErrReclassify means that the caller must repeat a native append from Shard.Classify.
	ErrReclassify = errors.New("an import of the topic has begun")
	// ErrNewerRecords refuses salvaged rows that could replace newer values.
	ErrNewerRecords = errors.New("the compacted partition has newer records; nothing was appended")
	// ErrNotLocal is returned by Log.ReadLocal.
	ErrNotLocal = errors.New("the rows are not on the writer's disk")
)

// InvalidError refuses rows that their stream does not accept. Nothing was stored.
type InvalidError struct{ reason error }

func (e *InvalidError) Error() string { return e.reason.Error() }

func (e *InvalidError) Unwrap() error { return e.reason }
