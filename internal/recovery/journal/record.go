package journal

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

const (
	// The versions have one format. Each makes the rebuild of older releases fail.
	firstVersion = 1
	// after06Version is that of every new record, because release 0.6.0 cannot use the deployment.
	after06Version = 6
	// after07Version marks a record with the format level that excludes release 0.7.0.
	after07Version = 7
	// MaxRecordBytes bounds a record, compressed or not.
	MaxRecordBytes = 64 << 20
	// CheckpointPart is the part number of a checkpoint's last record.
	CheckpointPart = math.MaxUint32
)

// compressors are reused because each allocates about 1 MiB.
var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// ErrNewer means that a later release wrote a record.
var ErrNewer = errors.New("the recovery journal was written by a newer strandline; use that version")

// Record is one object of the journal. It is stored as gzip-compressed JSON.
type Record struct {
	Version  int                `json:"version"`
	Settings *Settings          `json:"settings,omitempty"`
	Chains   []catalog.ChainRow `json:"chains,omitempty"`
	Terms    []catalog.TermRow  `json:"terms,omitempty"`
	Slots    []catalog.SlotRow  `json:"slots,omitempty"`
	Kept     []KeptSlot         `json:"kept,omitempty"`
	Streams  []Stream           `json:"streams,omitempty"`
	Spans    []Span             `json:"spans,omitempty"`
	State    []State            `json:"state,omitempty"`
	Purges   []string           `json:"purges,omitempty"` // the streams whose purge may be pending
	Events   []Event            `json:"events,omitempty"`

	// CutGaps are refs that may start with the rest of a trimmed gap. Their rewrite may not have been committed.
	CutGaps []Span `json:"cut_gaps,omitempty"`

	// Cut is set in the last record of an entry that has one.
	Cut *TransactionCut `json:"cut,omitempty"`
	CutItems

	// Parts and Covers are set in an entry's last record: the number of its records, and the
	// ranges in which their spans list every live row.
	Parts  int     `json:"parts,omitempty"`
	Covers []Range `json:"covers,omitempty"`
	// After is also set there, in a linked entry: the numbers of stored entries of its generation.
	After []uint64 `json:"after,omitempty"`
}

// Settings are the epochs and the graces. A grace of zero was never set.
type Settings struct {
	ReadGrace   time.Duration      `json:"read_grace"`
	OrphanGrace time.Duration      `json:"orphan_grace"`
	Epochs      []catalog.Topology `json:"epochs"`
}

// Stream is a stream's first live position and its last row.
type Stream struct {
	segment.StreamTrim
	Last    segment.Pos `json:"last"`
	Created time.Time   `json:"created"`
}

// Span states that a stream has Rows rows from First to Last. That stays true when
// compaction moves them out of the object Key.
type Span struct {
	Stream string        `json:"stream"`
	Chain  segment.Chain `json:"chain"`
	First  segment.Seq   `json:"first"`
	Last   segment.Seq   `json:"last"`
	Rows   uint64        `json:"rows"`
	Prev   segment.Pos   `json:"prev,omitzero"`
	Key    string        `json:"key,omitempty"`
	// Accepted is the ref of a loss that an operator accepted.
	Accepted *catalog.Ref `json:"accepted,omitempty"`
}

func spanOf(r *catalog.Ref) Span {
	s := Span{Stream: r.Stream, Chain: r.Chain, First: r.First, Last: r.Last, Rows: r.Rows, Prev: r.PrevLast, Key: r.Key}
	// Rows that a rebuild did not find have no size. The next rebuild looks for them again.
	if r.Kind == catalog.RefLost && r.Bytes > 0 {
		s.Accepted = r
	}
	return s
}

// Range is the seqs of a chain from First up to, but not including, Next.
type Range struct {
	Chain segment.Chain `json:"chain"`
	First segment.Seq   `json:"first"`
	Next  segment.Seq   `json:"next"`
}

// State is a record of the catalog's state store, or its deletion.
type State struct {
	Key     []byte `json:"key"`
	Value   []byte `json:"value,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`
}

// Redact removes the values that must not be displayed.
func (r *Record) Redact() {
	for i := range r.State {
		if statetable.IsKafkaAccess(string(r.State[i].Key)) {
			r.State[i].Value = nil
		}
	}
}

// Encode returns the stored form of a record.
func Encode(r *Record) ([]byte, error) {
	r.Version = after06Version
	if slices.ContainsFunc(r.State, func(s State) bool { return string(s.Key) == statetable.RebuildAfter07 }) {
		r.Version = after07Version
	}
	var b bytes.Buffer
	z := compressors.Get().(*gzip.Writer)
	defer compressors.Put(z)
	z.Reset(&b)
	if err := errors.Join(json.NewEncoder(z).Encode(r), z.Close()); err != nil {
		return nil, fmt.Errorf("encode a journal record: %w", err)
	}
	return b.Bytes(), nil
}

// Decode parses a record. An error is ErrNewer or segment.ErrCorrupt.
func Decode(b []byte) (*Record, error) {
	var r Record
	z, err := gzip.NewReader(bytes.NewReader(b))
	if err == nil {
		b, err = io.ReadAll(io.LimitReader(z, MaxRecordBytes))
	}
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	if r.Version > after07Version {
		return nil, ErrNewer
	}
	if err == nil {
		err = r.validate()
	}
	if err != nil {
		return nil, &segment.CorruptionError{Reason: "journal record: " + err.Error()}
	}
	return &r, nil
}

func (r *Record) validate() error {
	if r.Version < firstVersion {
		return fmt.Errorf("version %d", r.Version)
	}
	for i := range r.Spans {
		if s := &r.Spans[i]; s.Stream == "" || s.Chain.Epoch == 0 || s.First == 0 || s.Last < s.First {
			return fmt.Errorf("stream %q has seqs %d to %d in chain %s", s.Stream, s.First, s.Last, s.Chain)
		}
	}
	return nil
}
