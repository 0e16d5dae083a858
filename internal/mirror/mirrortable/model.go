package mirrortable

import (
	"cmp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/segment"
)

// KeyID names an encryption key. The key itself is in the bucket.
type KeyID = segment.UUID

// KeyLife is the age from which an unused key is retired. Writers change keys a little earlier.
const KeyLife = 10 * time.Minute

// MaxSealDelay limits the segment age for mirrored rows. Their key cannot be deleted before they are
// published, so a longer wait would make the purge of any other stream miss its deadline.
const MaxSealDelay = KeyLife / 2

// Segment identifies a segment file and its place in a chain.
type Segment struct {
	Chain segment.Chain
	Term  segment.Term
	ID    segment.ID // the file's number, which is not always its slot's position
	UUID  segment.UUID
	Prev  segment.UUID
	Base  segment.Seq
}

// Piece is a run of whole frames of a segment file. Pieces may overlap, because a commit whose
// outcome is unknown is sent again with later frames. Its Cursor is its primary key.
type Piece struct {
	Segment
	From, To    int64       // byte offsets in the file
	First, Next segment.Seq // its rows; equal if it has none
	Streams     []int64     // the StreamHash of each stream with rows in it, sorted
	Key         KeyID
	Data        []byte // compressed, then encrypted
}

// StreamHash lets a read select pieces without decrypting them.
func StreamHash(name string) int64 { return int64(xxhash.Sum64String(name)) }

// Cursor is a place in the order of a chain's pieces. With only Chain set, it precedes them all.
type Cursor struct {
	Chain segment.Chain
	Base  segment.Seq
	ID    segment.ID
	To    int64
}

// Cursor returns the place of the piece.
func (p *Piece) Cursor() Cursor { return Cursor{p.Chain, p.Base, p.ID, p.To} }

// Compare orders cursors by chain, and then as their bytes were written.
func (c Cursor) Compare(o Cursor) int {
	return cmp.Or(cmp.Compare(c.Chain.Epoch, o.Chain.Epoch), cmp.Compare(c.Chain.Shard, o.Chain.Shard),
		cmp.Compare(c.Base, o.Base), cmp.Compare(c.ID, o.ID), cmp.Compare(c.To, o.To))
}

// Extent sums up the pieces of one segment.
type Extent struct {
	Segment
	Next   segment.Seq // after the last mirrored row
	To     int64       // after the last mirrored byte
	Pieces int
	Stored int64     // bytes of Data
	Oldest time.Time // when the first piece was stored, by the catalog's clock
}

// Gate controls which pieces a chain accepts. A chain without one is closed.
type Gate struct {
	Chain   segment.Chain
	Term    segment.Term // zero if closed
	NextSeq segment.Seq  // rows before it are absorbed
}

// Key is a registered encryption key. Times are by the catalog's clock.
type Key struct {
	ID      KeyID
	Created time.Time
	Revoked bool      // no new piece may name it
	Retired time.Time // zero while pieces may name it
}

// Query selects pieces.
type Query struct {
	// After lists the chains to read, and where to start in each. If it is empty, all are read.
	After []Cursor
	// Stream, if set, selects only the pieces with this stream's hash.
	Stream string
	// Bytes ends the page once its Data reaches this size. Zero means PageBytes.
	Bytes int64
	// Gaps asks for Page.Gaps, which a selection of pieces cannot show.
	Gaps bool
}

// Gap is a run of unabsorbed rows that no piece has, although a piece has later ones.
type Gap struct {
	Chain       segment.Chain
	First, Next segment.Seq
}

// PageBytes is the default size of a page. It holds a few of the largest pieces.
const PageBytes = 16 << 20

// Page is part of a query's result, read from one snapshot.
type Page struct {
	Pieces []Piece // in the order of their cursors
	More   bool
	// NextSeq is the first row that is not absorbed, for each chain in Query.After and each
	// chain with a piece in the page.
	NextSeq map[segment.Chain]segment.Seq
	// Last is the last absorbed row of Query.Stream. It is zero if the catalog has no such stream.
	Last segment.Pos
	// Gaps are those of the whole chains in Query.After, in order, if Query.Gaps is set.
	Gaps []Gap
}

// Status describes the whole mirror, from one snapshot.
type Status struct {
	Enabled  bool
	Draining bool
	Gates    []Gate   // by chain
	Extents  []Extent // by chain, and then in order
	Keys     []Key    // oldest first
	Now      time.Time
	// TableBytes is the table's size on disk, with deleted pieces and free space.
	TableBytes int64
	// NoStandby means that the database commits without waiting for a standby.
	NoStandby bool
}

// Key returns the record of a key, if it is registered.
func (s *Status) Key(id KeyID) (Key, bool) {
	i := slices.IndexFunc(s.Keys, func(k Key) bool { return k.ID == id })
	if i < 0 {
		return Key{}, false
	}
	return s.Keys[i], true
}

// Chains returns the chains that have pieces.
func (s *Status) Chains() (chains []segment.Chain) {
	for i := range s.Extents {
		chains = append(chains, s.Extents[i].Chain)
	}
	return slices.Compact(chains)
}

// ExtentsOf returns the extents of one chain.
func (s *Status) ExtentsOf(c segment.Chain) (extents []Extent) {
	for i := range s.Extents {
		if s.Extents[i].Chain == c {
			extents = append(extents, s.Extents[i])
		}
	}
	return extents
}

// End returns the seq after a chain's last row, absorbed or mirrored. absorbed is its NextSeq.
func End(absorbed segment.Seq, extents []Extent) segment.Seq {
	for _, e := range extents {
		absorbed = max(absorbed, e.Next)
	}
	return absorbed
}
