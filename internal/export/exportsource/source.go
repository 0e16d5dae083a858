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
	"github.com/strandline/strandline/internal/node"
)

var (
	// ErrNoTopic means that a first read found neither the topic nor rows of it.
	ErrNoTopic = broker.ErrNoTopic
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
	Prefix string `json:"prefix,omitempty"`
	Topic  string `json:"topic,omitempty"` // overrides Prefix
	// LimitedTo, if set, replaces Prefix with longer ones. They are sorted, and none starts with another.
	LimitedTo []string `json:"limited_to,omitempty"`
	// Since and Until are as in coldload.Bounds.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// Part counts from 1. Zero Parts selects all rows.
	Part  int `json:"part,omitempty"`
	Parts int `json:"parts,omitempty"`
}

func (q Query) prefixes() []string {
	if len(q.LimitedTo) > 0 {
		return q.LimitedTo
	}
	return []string{q.Prefix}
}

// Handler receives a read's output, on the caller's goroutine. An error ends the read.
type Handler struct {
	// Row must not keep its argument. During its calls, only the cursor's Kafka field is current.
	Row func(*Row) error
	// Save is called after about every SaveBytes of rows, while the cursor includes exactly the delivered
	// ones. It may be nil.
	Save      func() error
	SaveBytes int64
	// Lost is called before the cursor passes rows that can no longer be exported. After an error
	// from Lost or Stale, it still receives the other rows that are marked as lost.
	Lost func([]Loss) error
	// Stale is called before any row, if rows of earlier reads no longer match the deployment.
	Stale func([]Stale) error
	// Removed is called before any row, and before Stale, if rows were erased or purged since the previous read.
	// The cursor then passes them. It may be nil.
	Removed func([]Removal) error
	// Progress counts sequence numbers, including those of other streams. It may be nil.
	Progress func(done, total uint64)

	unsaved int64
}

// Deliver is for a source whose cursor already includes the row. It calls Row, and Save when that is due.
func (h *Handler) Deliver(row *Row) error {
	h.unsaved += int64(row.Size())
	if err := h.Row(row); err != nil {
		return err
	}
	if h.Save == nil || h.unsaved < h.SaveBytes {
		return nil
	}
	h.unsaved = 0
	return h.Save()
}

// Result describes what a read left for a later one.
type Result struct {
	Streams      int      `json:"streams"`        // how many are selected
	InOtherParts int      `json:"in_other_parts"` // how many belong only to other parts
	Undecided    []string `json:"undecided"`      // the streams that ended at an open transaction
}

// Source reads one deployment.
type Source struct {
	// indexed means that the catalog is an index of a bucket or backup, which knows less about expired rows.
	indexed bool
	asOf    time.Time // of that index
	// limited means that the caller must learn nothing about some streams.
	limited bool

	node    *node.Node      // nil on a server
	caller  *broker.Session // nil elsewhere
	catalog catalog.Catalog
	frames  *coldload.Reader // for trimmed rows, which the broker hides

	packEvery int
}

// New returns a Source that only reads from n.
func New(n *node.Node) (*Source, error) {
	frames, err := coldload.New(n.Catalog, n.Reads, coldload.Config{Footers: 1})
	return &Source{indexed: n.Indexed, asOf: n.AsOf, node: n, catalog: n.Catalog, frames: frames, packEvery: packEvery}, err
}

// ofSession returns a Source that shares a server's reader, and so its memory.
func ofSession(caller *broker.Session) (*Source, error) {
	frames, err := coldload.New(caller.Catalog(), caller.Parts().Classes, coldload.Config{Footers: 1})
	return &Source{caller: caller, catalog: caller.Catalog(), frames: frames, packEvery: packEvery}, err
}

// session reads the newest epoch.
func (s *Source) session(tops []catalog.Topology, memoryBytes int64) (*broker.Session, error) {
	if s.caller != nil {
		return s.caller.Renew(), nil
	}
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
	r, result, err := s.beginRead(ctx, q, c, h)
	if r == nil {
		return result, err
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

// beginRead reports what has changed since the previous read. It returns the run too if that fails.
func (s *Source) beginRead(ctx context.Context, q Query, c *Cursor, h Handler) (*run, Result, error) {
	first := len(c.Chains) == 0
	r, err := s.begin(ctx, q, c)
	if err != nil {
		return nil, Result{}, err
	}
	if err := r.loadOutcomes(ctx, r.session.Outcomes()); err != nil {
		return nil, Result{}, err
	}
	r.handler = h
	result := Result{Streams: r.owned, InOtherParts: r.listing.len() - r.owned}
	if first {
		return r, result, r.startCursor(ctx)
	}
	return r, result, r.reportChanges(ctx)
}
