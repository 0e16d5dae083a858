package chainread

import (
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

// Row is a stored row. Unless Owned is set, its bytes are valid until the next row is requested.
type Row struct {
	coldload.ShardRow
	// Term completes the row's token. If it is 0, the row is published and EPOCH.SEQ identifies it.
	Term segment.Term
	// Owned means that the caller may keep and change the bytes. They share an allocation with
	// the adjacent rows of this read.
	Owned bool

	_ [8]byte // a multiple of 16 bytes is copied in the same steps as ShardRow, which is faster
}

// Token returns the row's token, which is only meaningful if Term is set.
func (r *Row) Token() segment.Token { return segment.Token{Epoch: r.Epoch, Term: r.Term, Seq: r.Seq} }

// Query selects rows, and says how complete a read of them must be. By default it includes every
// row that was acknowledged before it began, or fails.
type Query struct {
	Range

	// Stream selects one stream in all epochs. Otherwise Chain selects the streams of one chain,
	// which Prefix may limit.
	Stream string
	Chain  segment.Chain
	Prefix *Prefix
	// Cursor, with Prefix, makes the read keep a position that can be stored. It replaces From.
	Cursor *Cursor
	// Follow, without Prefix, makes the read wait for new rows. It replaces the checks of View.Begin.
	Follow *Follow

	// Origin is what the client has been told about the rows, if anything. The read then keeps to its term.
	Origin Origin
	// Local reads what this process can see, and neither asks an owner nor fails for lack of one.
	Local bool
	// NoMirror, with Published, also omits the rows that are only mirrored.
	NoMirror bool
	// SkipDeleted continues after rows that were trimmed, deleted or expired before the read reached them, and
	// accepts a stream without rows. SkipLost continues after rows that an operator accepted as lost. An owner
	// that refuses such rows still fails a read that has no Cursor.
	SkipDeleted, SkipLost bool
	// Raw includes the rows of open and aborted transactions, and ignores losses that have no mark.
	Raw bool
	// EndConfirmed means that Reader.ConfirmEnd has succeeded for the chain since the request began.
	EndConfirmed bool
	// Shared means that other reads probably want the same few rows of the stream.
	Shared bool
	// TermIn gives the published rows of an epoch a term for their tokens. The default is that of Origin.
	TermIn func(segment.Epoch) segment.Term
	// OnOpen, if set, is called when the read omits rows because a Kafka transaction is open.
	OnOpen func(OpenTransaction)

	// View.Begin sets these.
	prepared    bool        // the start is known, and the range needs no check for losses
	mustReachTo bool        // an open transaction before To is an error
	ownEnd      segment.Seq // follows the rows that this process's log had when the read began; 0 if unknown

	// wasListed makes a stream that the catalog lacks an error, because it has been forgotten since a poll.
	wasListed bool
}

// OpenTransaction is where an open Kafka transaction stops a read. It is zero if only another process knows that.
type OpenTransaction struct {
	Transaction txn.Number
	Stream      string
	At          segment.Pos
}

// Prefix selects some streams of a chain. Without a Cursor, an open transaction ends only its own
// streams, which Has must exclude once OnOpen has named them.
type Prefix struct {
	Name string // for other writers
	// Has may be nil in a read with Published, NoMirror, Raw and Scan.
	Has func(stream string) bool

	// The other fields are optional, and are for a caller that reads many chains.

	// Scan steers the scans of the bucket.
	Scan selection.Streams
	// BeforePlans is older than every plan that Scan has prepared. The caller then handles ErrReread.
	BeforePlans *txn.View
	// PublishedRead means that the caller has just read the published rows.
	PublishedRead bool
	// Unreachable are the owners that need not be tried.
	Unreachable []string
}

// Range selects the rows of a read or a follow. The zero value selects all.
type Range struct {
	From, To segment.Pos // inclusive; zero is no bound
	// Token is the token that From was derived from. A read fails if the log diverged before it.
	Token *segment.Token
	// Resumed means that the caller claims to have seen the position before From.
	Resumed bool
	// Start replaces Token for a follower that has received no row yet. If the log diverged before
	// it, the follower starts at that point instead of failing.
	Start *segment.Token
	Limit int // rows; 0 is no limit
	// Rows before Since, and from Until on, are omitted. The zero time is no bound.
	Since, Until time.Time
	// FromEnd starts Tail rows before the end of a stream.
	FromEnd bool
	Tail    int
	// Filter omits rows by their content. It may be nil.
	Filter *Filter
	// Published omits the rows that only a shard's owner has, so that the read needs no owner.
	Published bool
	// Borrow means that the caller keeps no row, so none needs to be Owned.
	Borrow bool
	// BareFrom and BareTo are the bounds that were given without an epoch.
	BareFrom, BareTo BareSeq
	// Watcher receives the batches and gaps of a partition. It may be nil.
	Watcher *records.Watcher
}

// BareSeq is a seq that was given without an epoch. The zero value is none.
type BareSeq struct {
	segment.Pos      // in the assumed epoch
	After       bool // it precedes the first wanted row
	End         bool // it is the last wanted row, which need not exist
}

// Passed returns the seq before the row that b selects.
func (b BareSeq) Passed() segment.Seq {
	if b.After || b.Seq == 0 {
		return b.Seq
	}
	return b.Seq - 1
}

// NamesEpoch reports whether a bound of the range was given with its epoch.
func (r *Range) NamesEpoch() bool {
	return r.From.Epoch != r.BareFrom.Epoch || r.To.Epoch != r.BareTo.Epoch
}

func (r *Range) bounds() coldload.Bounds {
	return coldload.Bounds{To: r.To, Limit: r.Limit, Since: r.Since, Until: r.Until, Watcher: r.Watcher}
}
