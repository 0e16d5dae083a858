package serial

import (
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// Rows reads and writes a driver's tables within one transaction. Many methods take a set of rows
// or have a condition, because SQLite serves each of those with one statement.
//
// Results belong to the caller, and a driver keeps no argument. A pointer result is nil if there
// is no such row. A visit function must not use Rows, and must not change or keep its argument.
// A range includes from and through, and excludes to.
type Rows interface {
	// Now is the time of the transaction. It does not advance.
	Now() time.Time
	Settings() (catalog.Settings, error)
	PutMargin(catalog.SafetyMargin, catalog.Margin) error
	// AddEvents appends to the audit table, and deletes its expired rows.
	AddEvents([]catalog.AuditRow) error

	ChainRows
	SlotRows
	StreamRows
	RefRows
	MarkerRows
	IntentRows
}

// ChainRows are the epochs, their chains, and the terms of each chain.
type ChainRows interface {
	Topology(segment.Epoch) (*catalog.Topology, error)
	// Topologies lists the oldest first.
	Topologies() ([]catalog.Topology, error)
	// Settles reads only that field. The epoch has chains, so a missing row is ErrCorrupt.
	Settles(segment.Epoch) (bool, error)
	PutTopologyState(segment.Epoch, catalog.TopologyState) error

	// Chain fails with ErrNotFound. Both it and PutChain apply catalog.CheckCursors.
	Chain(segment.Chain) (catalog.ChainRow, error)
	Chains() ([]catalog.ChainRow, error)
	PutChain(*catalog.ChainRow) error

	Term(segment.Chain, segment.Term) (*catalog.TermRow, error)
	// BeginTerm inserts the row of the chain's term, and closes the chain's mirror gate if there is
	// one. A term that exists is ErrCorrupt.
	BeginTerm(*catalog.ChainRow) error
	PutTerm(*catalog.TermRow) error
	// AbsorbMirrored deletes the mirrored rows that a slot replaces, and fails if it would skip any.
	AbsorbMirrored(a *catalog.Absorb, current segment.Term) error
}

// SlotRows are the absorbed slots. A pending slot has a settle marker and counts as transit bytes.
// A kept slot has a trim-check of its own; see package lostrows.
type SlotRows interface {
	Slots(c segment.Chain, from, to segment.ID, limit int) ([]catalog.SlotRow, error)
	SlotBefore(segment.Chain, segment.ID) (*catalog.SlotRow, error)
	// SlotsNewestFirst may set only ID, Next, Bytes and Void.
	SlotsNewestFirst(c segment.Chain, from segment.ID, visit func(*catalog.SlotRow) (stop bool)) error
	// DuePendingSlots visits the pending slots whose markers are due, in order.
	DuePendingSlots(c segment.Chain, visit func(*catalog.StandingSlot) (stop bool)) error
	KeptSlots(segment.Chain) ([]segment.ID, error)

	InsertSlot(s *catalog.SlotRow, key string, pending bool) error
	// MergeSlots stores First, Bytes, Sealed and Uncounted of merged, and deletes the rest of the range.
	MergeSlots(c segment.Chain, from, to segment.ID, merged []catalog.SlotRow) error
	// FinishSlots finishes each pending slot that no ref names and whose marker is at the given version,
	// and deletes that marker. It releases the lease of a marker that was armed since it was taken.
	// The markers are distinct, and ids are their slots.
	FinishSlots(c segment.Chain, markers []catalog.MarkerRef, ids []segment.ID) (finished int, bytes int64, err error)

	// The following methods ignore kept slots, and return zero if they find none.

	FirstNamedSlot(c segment.Chain, from, through segment.ID) (segment.ID, error)
	FirstSlotWithMarker(segment.Chain) (segment.ID, error)
	FirstPendingSealed(segment.Chain) (time.Time, error)
	RefsNamingSlots(c segment.Chain, from, to segment.ID, limit int) ([]catalog.Ref, error)
	DeleteSlotsBefore(segment.Chain, segment.ID) error
}

// StreamRows are the streams.
type StreamRows interface {
	// Stream and StreamByID also return the effective live_from in the stream's newest chain.
	// They fail with ErrNotFound.
	Stream(name string) (catalog.Stream, segment.Pos, error)
	StreamByID(id int64) (catalog.Stream, segment.Pos, error)
	StreamsNamed(names []string) (map[string]*catalog.Stream, error)
	// StreamsOfKey finds the streams that have the name, or the hash of a long name, in an object's key.
	StreamsOfKey(segment.Key) (ids []int64, err error)
	// LiveFroms returns the effective live_from of each run, and counts the runs whose stream and chain exist.
	LiveFroms([]catalog.Run) (live []segment.Pos, found int, err error)
	// LastStreamID includes streams that have been forgotten.
	LastStreamID() (int64, error)

	// InsertStreams stores new streams, whose last rows are in the shard.
	InsertStreams([]*catalog.Stream, segment.Shard) error
	// PutTips stores Last, its shard and Deleted.
	PutTips([]*catalog.Stream, segment.Shard) error
	// PutLiveFrom stores LiveFrom and Deleted.
	PutLiveFrom(*catalog.Stream) error
}

// RefRows are the refs and the objects that they name.
type RefRows interface {
	// CheckKinds fails if any ref has a kind that this build does not know. That stops every delete.
	CheckKinds(op string) error
	// StoredRefs finds the refs that begin where the given ones do.
	StoredRefs([]catalog.Ref) (column.Standing, error)
	// RefsBefore finds the ref that precedes each of the given ones. It may return others too.
	RefsBefore([]catalog.Ref) ([]catalog.LiveRef, error)

	// StreamRefs visits all refs of a stream in order. SpanRefs starts with the last one that begins
	// at or before from.
	StreamRefs(stream int64, visit func(*catalog.LiveRef) (stop bool)) error
	SpanRefs(stream int64, from, through segment.Pos, visit func(*catalog.LiveRef) (stop bool)) error

	// ChainRefs, CountChainRefs and RefsAcross select and order a chain's refs by their last rows.
	ChainRefs(c segment.Chain, from, through segment.Seq, limit int) ([]catalog.Ref, error)
	CountChainRefs(c segment.Chain, from segment.Seq, limit int) (int, error)
	RefsAcross(cut column.Cut, after *catalog.Ref, limit int) (refs []catalog.Ref, more bool, err error)
	// SlotRefs visits the refs that name a range of slots, slot by slot.
	SlotRefs(c segment.Chain, from, through segment.ID, visit func(segment.ID, *catalog.LiveRef) (stop bool)) error

	// ObjectRefs visits the refs that name a key, by stream and position.
	ObjectRefs(key string, visit func(*catalog.LiveRef) (stop bool)) error
	ObjectRefsOfStream(key, stream string) ([]catalog.Ref, error)
	CountObjectRefs(key string) (int, error)
	// Named reports which of the keys a ref names.
	Named(keys []string) (map[string]bool, error)
	ObjectKeys(from, to string) ([]string, error)
	// Packs lists the packs of a generation that a live ref names, by key.
	Packs(c segment.Chain, generation uint32, limit int) (keys []string, err error)

	// InsertRefs may sort its argument. It is ErrConflict if a key has another kind, class, revision or generation.
	InsertRefs([]catalog.Ref) error
	DeleteRefs([]catalog.Ref) error
	// ForgetObjects must follow DeleteRefs. It forgets the objects that have lost their last ref.
	ForgetObjects(deleted []catalog.Ref) error
}

// MarkerRows are the queued tasks. A version is never used twice.
type MarkerRows interface {
	Marker(d catalog.Duty, id string) (m *catalog.Marker, confirmed time.Time, err error)
	// DueMarkers lists the markers that are due by a time and not leased, earliest first.
	DueMarkers(d catalog.Duty, by time.Time, limit int) ([]catalog.Marker, error)
	// Leased reports whether the holder has the lease of its duty, or of that marker.
	Leased(catalog.Holder) (bool, error)

	// ArmAll, Resolve and Postpone have the contracts of catalog.Markers. One ArmAll uses one version.
	ArmAll(d catalog.Duty, markers []catalog.Armed, in time.Duration) error
	Resolve(catalog.MarkerRef) error
	Postpone(m catalog.MarkerRef, in time.Duration, cause string) error
	// Restart gives a marker that is at its version a new one, and clears its lease and failures.
	// A zero time leaves it unconfirmed.
	Restart(m catalog.MarkerRef, in time.Duration, confirmed time.Time) (found bool, err error)
	// MakeSettlesDue gives those of the settle markers that exist a new version, due now at the latest.
	MakeSettlesDue(ids []string) error
	LeaseMarkers(markers []catalog.Marker, owner string, end time.Time) error
	PutLastError(d catalog.Duty, id, text string) error
	DeleteMarkers(duties []catalog.Duty, ids []string) error
	// DeleteVoidMarker deletes a slot's settle marker if the slot is void.
	DeleteVoidMarker(segment.Chain, segment.ID) (found bool, err error)
}

// IntentRows are the records of pending uploads and of deleted keys.
type IntentRows interface {
	Intent(key string) (*catalog.Intent, error)
	Intents(keys []string) ([]catalog.Intent, error)
	PutIntent(*catalog.Intent) error
	// BurnIntents marks existing intents as burned now, and clears their uploads.
	BurnIntents(keys []string) error
	// DeleteIntent also deletes the key's orphan marker.
	DeleteIntent(key string) error
}
