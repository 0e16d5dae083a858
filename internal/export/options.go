package export

import (
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// Format is the kind of the data files, and their extension.
type Format string

// The formats.
const (
	Parquet Format = "parquet"
	NDJSON  Format = "ndjson"
)

func (f Format) valid() bool { return f == Parquet || f == NDJSON }

// Partitioning divides a destination into folders by the rows' time in UTC. The empty value makes no folders.
type Partitioning string

// The partitionings.
const (
	ByDay  Partitioning = "day"
	ByHour Partitioning = "hour"
)

func (p Partitioning) valid() bool { return p == "" || p == ByDay || p == ByHour }

// MissingFile is the user's answer to ErrMissingFile.
type MissingFile string

const (
	// FileMoved counts the file's rows as exported.
	FileMoved MissingFile = "moved"
	// FileLost exports them again.
	FileLost MissingFile = "lost"
)

const (
	// maxParts fits the four digits in a file's name.
	maxParts = 9999
	// defaultFileBytes suits query engines, and bounds the work that a kill wastes.
	defaultFileBytes = 256 << 20
)

// Options describe one run.
type Options struct {
	Deployment    segment.UUID
	Prefix, Topic string
	// LimitedTo has the prefixes of a token that covers only a part of Prefix.
	LimitedTo   []string
	Format      Format
	Part, Parts int // Part counts from 1

	Decode      Decoding
	Columns     []Column
	PartitionBy Partitioning

	Since, Until time.Time
	// SinceText is Since as the user wrote it. A run with the first run's text uses the first run's time.
	SinceText string

	// SkipExpired continues after rows that were deleted before they were exported, and after ErrStale. It also
	// accepts the files that may hold erased rows, but cannot be examined.
	SkipExpired bool
	// RemoveErased rewrites the files that hold erased or purged rows.
	RemoveErased bool
	MissingFile  MissingFile

	// FileBytes is the uncompressed size at which a file ends. The default is 256 MiB.
	FileBytes int64
	// Progress may be nil. It counts sequence numbers.
	Progress func(done, total uint64)
	// Warn may be nil. It receives each loss before the checkpoint passes it, and other warnings.
	Warn func(message string)
}

// Validate returns a node.UsageError that names the flag.
func (o Options) Validate() error {
	switch {
	case !o.Format.valid():
		return node.Usagef("--format %q: use %s or %s", o.Format, Parquet, NDJSON)
	case o.Part < 1 || o.Part > o.Parts || o.Parts > maxParts:
		return node.Usagef("--part %d/%d: use I/N, with I from 1 to N, and N at most %d", o.Part, o.Parts, maxParts)
	case o.MissingFile != "" && o.MissingFile != FileMoved && o.MissingFile != FileLost:
		return node.Usagef("--missing-file %q: use %s or %s", o.MissingFile, FileMoved, FileLost)
	case !utf8.ValidString(o.Prefix):
		return node.Usagef("--prefix %q: use valid UTF-8", o.Prefix)
	case o.Decode != "" && o.Decode != DecodeOTLP:
		return node.Usagef("--decode %q: use %s; for JSON payloads, pass --column", o.Decode, DecodeOTLP)
	case !o.PartitionBy.valid():
		return node.Usagef("--partition-by %q: use %s or %s", o.PartitionBy, ByDay, ByHour)
	}
	return o.checkColumns()
}
