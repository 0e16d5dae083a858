package rebuild

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// contents is what one scan of the buckets found.
type contents struct {
	records  []*record
	objects  map[string]*object // slots, stream objects and packs
	vanished bool               // a listed object was gone when it was read

	settings  *journal.Settings // nil if never recorded
	journaled bool              // the deployment has written a journal
	unsaved   []string          // the keys of the exported records that were used
	state     map[string][]byte
	events    journal.EventSet
	forgotten map[segment.Chain]segment.Seq // the last row of any forgotten stream
	recorded  map[segment.Epoch]catalog.Topology
	epochs    []catalog.Topology // oldest first
	chains    map[segment.Chain]*chain
	ordered   []*chain // every chain of epochs
	streams   map[string]*stream
	sorted    []*stream // by name

	checkpointed bool // the bucket has a complete checkpoint of the journal
	hasCut       bool // an entry has a cut of the transactions
	forgotAborts bool // the record of some abort is gone
	lostTrims    bool // a record under trims/ is corrupt
	links        journal.Links

	hasLaterErasures bool // the bucket has ErasuresKey

	mirrorKeys []string // the key objects in the buckets

	cuts      map[cut]remainder // decoded so far
	estimates []Missing
	caveats   caveats
	report    Report
}

func newContents() *contents {
	return &contents{
		objects: map[string]*object{}, state: map[string][]byte{}, recorded: map[segment.Epoch]catalog.Topology{},
		chains: map[segment.Chain]*chain{}, streams: map[string]*stream{}, cuts: map[cut]remainder{},
		report: Report{Missing: []Missing{}, Accepted: []Missing{}, Damaged: []Damaged{}, Notes: []string{}},
	}
}

// object is a slot, a stream object or a pack.
type object struct {
	key        string
	kind       catalog.RefKind
	revision   int32  // -1 for a slot
	generation uint32 // of a pack
	class      segment.Class
	copies     []*objstore.Store // the buckets that list it; the one that was read comes first
	size       int64
	created    int64
	slot       *segment.Slot
	pieces     []piece

	absent    bool
	corrupt   bool // it has no usable footer
	byRebuild bool // a closing fence written by a rebuild
	keep      bool // it may hold the only copy of rows that were not recovered
	used      int  // chosen pieces
}

// piece is a chunk of an object, or lost rows if object is nil. It has every row of its
// stream from First to Last.
type piece struct {
	segment.Tally
	track    *track
	object   *object
	accepted *catalog.Ref // of an accepted loss
	deadRows uint64       // as far as they were counted
	// refFirst is set if the piece starts inside a gap. It is the seq that readers take for its first row.
	refFirst segment.Seq

	offset, stored, raw int64
	sent                int64
	sum                 uint64
	crc                 uint32
	codec               segment.Codec
	corrupt             bool
}

func (p *piece) chunk() *segment.Chunk {
	return &segment.Chunk{Stream: p.track.stream.name, Offset: p.offset, Stored: p.stored, Raw: p.raw, Codec: p.codec, CRC: p.crc, Sum: p.sum}
}

type stream struct {
	name           string
	liveFrom, last segment.Pos
	removed        bool // the trim to liveFrom deleted the stream
	purging        bool // a purge was requested, and may not have finished
	created        time.Time
	tracks         []*track // by epoch
	// forgottenTo is set if all rows up to it belong to a forgotten stream of this name.
	forgottenTo segment.Pos
}

func (s *stream) deleted() bool { return s.removed && s.last.Less(s.liveFrom) }

func (s *stream) trim(t segment.StreamTrim) {
	if s.liveFrom.Less(t.LiveFrom) {
		s.liveFrom, s.removed = t.LiveFrom, false
	}
	s.removed = s.removed || t.Deleted && t.LiveFrom == s.liveFrom
}

// track is the part of a stream in one chain.
type track struct {
	stream   *stream
	chain    *chain
	pieces   []*piece // candidates, dead ones included
	spans    []span
	cutGaps  []span   // see start; only first and prev are set
	outdated int      // the first spans precede the newest complete listing
	chosen   []*piece // disjoint and in order
}

// span is a range that is known to have had rows: a journal.Span, or a corrupt chunk.
type span struct {
	first, last segment.Seq
	rows        uint64
	prev        segment.Pos
	key         string
	accepted    *catalog.Ref
}

func (t *track) pos(seq segment.Seq) segment.Pos { return segment.Pos{Epoch: t.chain.Epoch, Seq: seq} }

// live is the first seq that neither a trim nor retention has deleted.
func (t *track) live() segment.Seq {
	switch from := catalog.EffectiveLiveFrom(t.stream.liveFrom, t.chain.Chain, t.chain.known.WatermarkSeq); {
	case from.Epoch > t.chain.Epoch:
		return math.MaxUint64
	case from.Epoch == t.chain.Epoch:
		return max(from.Seq, 1)
	}
	return 1
}

// chain is everything found about one chain.
type chain struct {
	segment.Chain
	top    *catalog.Topology
	class  segment.Class // of the bucket in which its head or slots were found
	set    objstore.Set
	slots  map[segment.ID]*object
	tracks []*track

	known       catalog.ChainRow // the newest of its head and its rows in the journal
	headETag    string
	trimRecords uint64      // the highest number under trims/
	packedSlot  segment.ID  // the highest position in a pack's key
	highestSeq  segment.Seq // in a compacted object, a span or a stream's tip
	terms       map[segment.Term]catalog.TermRow
	oldSlots    map[segment.ID]catalog.SlotRow
	kept        map[segment.ID]journal.KeptSlot
	lostSlots   lostSlots
	reopenedAt  segment.Seq // the next seq at an earlier rebuild's fence, if rows after it were found
	listed      intervals   // described by the newest complete listing and the entries after it
	described   intervals   // in which slots or spans list every live row

	row        catalog.ChainRow   // the result
	history    []catalog.LoadSlot // from row.Trimmed on
	start      link               // to the slot before the history
	inSlots    intervals          // the seqs in existing slots
	holes      []hole
	lost       intervals // reported as missing
	suspects   []suspect
	knownRows  intervals // the result of accounted
	unverified bool
	earlier    lostrows.Finding // of earlier rebuilds
	openEnded  bool             // its last seq represents the unknown number of rows of a corrupt slot

	beforeFence *catalog.ChainRow // nil unless this run closed the chain
	mirrorFault string            // why mirrored rows could not be published
}

func (c *contents) chain(id segment.Chain) *chain {
	if c.chains[id] == nil {
		c.chains[id] = &chain{
			Chain: id, slots: map[segment.ID]*object{}, terms: map[segment.Term]catalog.TermRow{}, oldSlots: map[segment.ID]catalog.SlotRow{},
			known: catalog.ChainRow{Chain: id, AbsorbedEnd: 1, NextSeq: 1}, kept: map[segment.ID]journal.KeptSlot{},
		}
	}
	return c.chains[id]
}

func (c *contents) stream(name string) *stream {
	if c.streams[name] == nil {
		c.streams[name] = &stream{name: name}
	}
	return c.streams[name]
}

func (c *contents) track(name string, id segment.Chain) *track {
	s := c.stream(name)
	i, found := slices.BinarySearchFunc(s.tracks, id.Epoch, func(t *track, e segment.Epoch) int { return cmp.Compare(t.chain.Epoch, e) })
	if !found {
		t := &track{stream: s, chain: c.chain(id)}
		s.tracks, t.chain.tracks = slices.Insert(s.tracks, i, t), append(t.chain.tracks, t)
	}
	return s.tracks[i]
}

func (c *contents) sortStreams() {
	c.sorted = slices.SortedFunc(maps.Values(c.streams), func(a, b *stream) int { return cmp.Compare(a.name, b.name) })
}
