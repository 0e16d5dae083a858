package exportsource

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

var (
	// ErrNoTopic means that a first read found neither the topic nor rows of it.
	ErrNoTopic = errors.New("no such topic")
	// ErrDiverged means that a cursor belongs to another history, such as the one before a restore.
	ErrDiverged = errors.New("the export has rows that this deployment does not have")
)

const (
	// readBytes bounds a scan's chunks, and separately its refs. It leaves room for a file's buffers within 256 MiB.
	readBytes = 40 << 20
	// From manyStreams on, a scan has only reducedReadBytes, because the lists of streams need the rest.
	manyStreams      = 300_000
	reducedReadBytes = 16 << 20
	// packEvery is how many streams of a chain can be read in turn without packing their positions.
	packEvery = 1 << 14
)

// Query selects rows. Only Until may differ between the reads of one Cursor.
type Query struct {
	Prefix       string
	Topic        string    // overrides Prefix
	Since, Until time.Time // as in coldload.Bounds
	Part, Parts  int       // Part counts from 1. Zero Parts selects all rows
}

// Row is a row to export.
type Row struct {
	Stream  string
	Pos     segment.Pos
	Time    int64  // Unix nanoseconds
	Payload []byte // nil only for a tombstone

	// These are set for the partitions of topics. A nil key or header value is null.
	InTopic   bool
	Partition int32
	Offset    int64
	Key       []byte
	Headers   []topic.Header
}

// Handler receives a read's output, on the caller's goroutine. An error ends the read.
type Handler struct {
	// Row must not keep its argument. The cursor already includes the row, and may be saved during the call.
	Row func(*Row) error
	// Lost is called before the cursor passes rows that can no longer be exported. After an error
	// from Lost or Stale, it still receives the other rows that are marked as lost.
	Lost func([]Loss) error
	// Stale is called before any row, if rows of earlier reads no longer match the deployment.
	Stale func([]Stale) error
	// Progress counts sequence numbers, including those of other streams. It may be nil.
	Progress func(done, total uint64)
}

// Result describes what a read left for a later one.
type Result struct {
	Streams      int      // how many are selected
	InOtherParts int      // how many belong only to other parts
	Undecided    []string // the streams that ended at an open transaction
}

// Source reads one deployment.
type Source struct {
	// indexed means that the catalog is an index of a bucket or backup, which knows less about expired rows.
	indexed bool
	asOf    time.Time // of that index

	node    *node.Node
	catalog catalog.Catalog
	frames  *coldload.Reader // for trimmed rows, which the broker hides

	packEvery int
}

// New returns a Source that only reads from n.
func New(n *node.Node) (*Source, error) {
	frames, err := coldload.New(n.Catalog, n.Reads, coldload.Config{Footers: 1})
	return &Source{indexed: n.Indexed, asOf: n.AsOf, node: n, catalog: n.Catalog, frames: frames, packEvery: packEvery}, err
}

// session reads the newest epoch.
func (s *Source) session(tops []catalog.Topology, memoryBytes int64) (*broker.Session, error) {
	if len(tops) == 0 {
		return nil, fmt.Errorf("%w: the deployment has no shards; check --catalog", catalog.ErrNotFound)
	}
	b, err := broker.New(s.node, broker.RoleCommand, broker.Options{Reads: coldload.Config{MemoryBytes: memoryBytes}})
	if err != nil {
		return nil, err
	}
	b.Serve(nil, tops[len(tops)-1])
	return b.As(broker.Caller{}), nil
}

// Read delivers the selected rows that were published before it began and that c does not have, and
// adds them to c. After an error, continue from a saved cursor.
func (s *Source) Read(ctx context.Context, q Query, c *Cursor, h Handler) (Result, error) {
	first := len(c.Chains) == 0
	r, err := s.begin(ctx, q, c)
	if err != nil {
		return Result{}, err
	}
	if err := r.loadOutcomes(ctx, r.session.Outcomes()); err != nil {
		return Result{}, err
	}
	r.handler = h
	result := Result{Streams: r.owned, InOtherParts: r.listing.len() - r.owned}
	if first {
		err = r.startCursor(ctx)
	} else {
		err = r.reportChanges(ctx)
	}
	if err == nil {
		err = r.readChains(ctx)
	}
	if r.refused {
		err = r.reportUnreached(ctx, err)
	}
	result.Undecided = slices.Sorted(maps.Keys(r.undecided))
	return result, err
}
