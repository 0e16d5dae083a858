package export

import (
	"context"
	"errors"
	"io"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/objstore"
)

// stateDir holds everything but the data files. Spark and pyarrow skip names that start with an underscore.
const stateDir = "_strandline/"

var (
	// ErrWrongDestination means that a destination belongs to another export, a deployment or a backup.
	ErrWrongDestination = errors.New("wrong destination")
	// ErrBusy means that two processes ran the same part, and that this one stopped.
	ErrBusy = errors.New("another process is exporting the same part")
	// ErrDamaged means that the destination's records no longer show which rows were exported.
	ErrDamaged = errors.New("the export's checkpoint is damaged")
	// ErrMissingFile means that an interrupted run's last file is gone; see Options.MissingFile.
	ErrMissingFile = errors.New("an interrupted export's last file is missing")
	// ErrRowsLost means that rows expired, were deleted or were lost before they were exported; see Options.SkipExpired.
	ErrRowsLost = errors.New("some rows cannot be exported")

	errAbsent  = errors.New("does not exist")
	errChanged = errors.New("changed by another process")
	// errPartsLost means that a staged file has not been published, and never can be.
	errPartsLost = errors.New("the store cannot complete the upload")
)

// refusedError is errAbsent or errPartsLost, with the store's response for the user.
type refusedError struct{ kind, response error }

func (e *refusedError) Error() string { return e.kind.Error() + ": " + e.response.Error() }
func (e *refusedError) Unwrap() error { return e.kind }

// responseOf returns the store's refusal as a parenthesis, or "" if err has none.
func responseOf(err error) string {
	if refused, ok := errors.AsType[*refusedError](err); ok {
		return " (" + refused.response.Error() + ")"
	}
	return ""
}

// Destination is a directory or a bucket prefix. A change is durable when its method returns nil,
// and may or may not have happened after an error.
type Destination interface {
	// Name has no credentials.
	Name() string
	Close() error

	// lock excludes other processes from a part, where write alone cannot. It fails with ErrBusy.
	lock(part string) (unlock func(), err error)
	// read returns a record and its version, or errAbsent.
	read(ctx context.Context, name string) (body []byte, version string, err error)
	// write replaces a version of a record, or creates the record if version is empty. It fails with errChanged.
	write(ctx context.Context, name string, body []byte, version string) (newVersion string, err error)
	// size returns a file's length, or errAbsent.
	size(ctx context.Context, name string) (int64, error)
	// find returns the name of any data file or record that matches, or "".
	find(ctx context.Context, match func(name string) bool) (string, error)

	// spillDir is the local directory for temporary files.
	spillDir() string
	// stage starts a data file. It and the following methods are safe for concurrent use.
	stage(ctx context.Context, name string) (stagingWriter, error)
	// publish makes a staged file visible, and never replaces a data file.
	// It fails with errAbsent or errPartsLost if the staged file is gone, and with errChanged if the name is taken.
	publish(ctx context.Context, name string, file staged) error
	// stagedIDs lists the attempts to write some data files, by name. It omits the names without any.
	stagedIDs(ctx context.Context, names []string) (map[string][]string, error)
	// discard deletes a staged file, if it exists.
	discard(ctx context.Context, name, id string) error

	// open returns a data file, or errAbsent. The file's reads use ctx.
	open(ctx context.Context, name string) (*dataFile, error)
	// replace puts a staged file in the place of a version of a data file, atomically. It fails with
	// errChanged or errAbsent if that version or the staged file is gone.
	replace(ctx context.Context, name string, file staged, version string) error
	// remove deletes a data file, if it exists.
	remove(ctx context.Context, name string) error
}

// dataFile is one version of a published file.
type dataFile struct {
	io.ReaderAt
	io.Closer
	size    int64
	version string
}

// parallelCalls hides the latency of a destination from a commit of many files.
const parallelCalls = 16

// inParallel calls f with the numbers below n. After an error it starts no more calls, but it cancels
// none, because MinIO can discard an upload whose completion is interrupted.
func inParallel(n int, f func(i int) error) error {
	group, running := errgroup.WithContext(context.Background())
	group.SetLimit(parallelCalls)
	for i := 0; i < n && running.Err() == nil; i++ {
		group.Go(func() error { return f(i) })
	}
	return group.Wait()
}

// stagingWriter is a data file that is being written. It ends in a successful finish, or in abort.
type stagingWriter interface {
	io.Writer
	finish() (staged, error)
	// abort deletes the file if it can. Otherwise the next run does.
	abort()
}

// staged is a complete, durable file that readers cannot see yet.
type staged struct {
	ID    string       `json:"id"`
	Size  int64        `json:"size"`
	Parts []uploadPart `json:"parts,omitempty"`
}

// uploadPart is the stored form of objstore.Part.
type uploadPart struct {
	ETag string `json:"etag"`
	Size int64  `json:"size"`
}

func (s staged) uploadParts() []objstore.Part {
	parts := make([]objstore.Part, len(s.Parts))
	for i, p := range s.Parts {
		parts[i] = objstore.Part{Number: i + 1, ETag: p.ETag, Size: p.Size}
	}
	return parts
}
