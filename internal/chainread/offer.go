package chainread

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/holes"
	"github.com/strandline/strandline/segment"
)

// progress is how far a read has got.
type progress struct {
	// next is the first position that was neither delivered nor omitted. Zero is the first live row.
	next segment.Pos
	// advanced means that a row was delivered or omitted. last is that row's token.
	advanced bool
	last     segment.Token
	// delivered is the last row that the caller got, and liveAt is for Read.LiveAt.
	delivered segment.Pos
	liveAt    time.Time
	// uploaded follows the last such row that has no term.
	uploaded segment.Seq
	left     int // rows until the limit
	// unverified must be in the history of the next row. It is nil once that is known.
	unverified *segment.Token
	// interrupted means that the round's error is from offer, and not from the source.
	interrupted bool

	open        OpenTransaction
	lastAborted segment.Token
}

// rules decide which rows of a source a read delivers.
type rules struct {
	minTime, maxTime int64
	gaps             *records.Watcher // nil unless a row can stand for a gap
	content          *RowFilter       // nil without a filter

	hidesTransactions bool
	commits           Commits
	before            *txn.View // the outcomes before the current source was read
	fromOwner         bool      // the current source has applied the rules for transactions

	selectsAll bool // of the source's rows
	// The stream of the last row of a prefix, and whether it is selected.
	stream   string
	selected bool
}

func (v *View) rulesOf(q *Query) rules {
	b, content := q.bounds(), v.NewRowFilter(q.Filter)
	if content != nil && q.Cursor != nil {
		content.passed = nil
	}
	mayHaveTransactions := q.Stream == "" || MayBePartition(q.Stream)
	return rules{
		minTime: b.MinTime(), maxTime: b.MaxTime(), gaps: q.Watcher.IfGaps(), content: content,
		hidesTransactions: !q.Raw && mayHaveTransactions, commits: v.NewCommits(),
		selectsAll: q.Prefix == nil || q.Prefix.Has == nil,
	}
}

// seek moves to the start of the query.
func (r *Read) seek() {
	r.next, r.unverified, r.left = r.q.From, r.q.Token, cmp.Or(r.q.Limit, math.MaxInt)
	if r.q.Stream == "" {
		r.next.Epoch = r.chain.Epoch
	}
	if c := r.q.Cursor; c != nil {
		r.moveTo(c.At)
	}
}

func (r *Read) beginRound() {
	r.interrupted = false
	r.refreshOutcomes()
}

// refreshOutcomes must precede the read of the rows that it applies to; see TagOf.
func (r *Read) refreshOutcomes() {
	switch {
	case !r.hidesTransactions:
	case r.q.Prefix != nil && r.q.Prefix.BeforePlans != nil:
		r.before = r.q.Prefix.BeforePlans
	default:
		r.before = r.view.Outcomes.Cached()
	}
}

// offer takes the next row of a source, and delivers it unless a rule hides it. An error ends the round.
func (r *Read) offer(ctx context.Context, row *Row) error {
	wanted := r.minTime <= row.Time && row.Time <= r.maxTime
	continuesSelected := r.selected && row.Stream == r.stream && r.relayed == nil
	isSelected := r.selectsAll || continuesSelected
	needsCheck := len(row.Txn) > 0 || r.unverified != nil || r.content != nil
	if !isSelected || needsCheck {
		var err error
		if wanted, err = r.applyRules(ctx, row, wanted); err != nil {
			r.interrupted = true
			return err
		}
	}
	r.advanced, r.last = true, row.Token()
	r.next = segment.Pos{Epoch: row.Epoch, Seq: holes.LastSeq(r.gaps, row.Seq) + 1}
	if row.Term == 0 {
		r.uploaded = r.next.Seq
	}
	if !wanted {
		return r.reportOmitted(ctx)
	}
	r.left, r.delivered = r.left-1, r.last.Pos()
	if !r.out(row) || r.left == 0 {
		r.interrupted = true
		return errStop
	}
	return nil
}

func (r *Read) applyRules(ctx context.Context, row *Row, inTime bool) (wanted bool, _ error) {
	if err := r.verify(ctx); err != nil {
		return false, err
	}
	if !inTime || !r.selects(row) {
		return false, nil
	}
	if committed, err := r.isCommitted(ctx, row); !committed {
		return false, err
	}
	if r.content == nil {
		return true, nil
	}
	return r.content.Keeps(ctx, &row.ShardRow, row.Term)
}

func (r *Read) selects(row *Row) bool {
	if r.selectsAll {
		return true
	}
	if row.Stream != r.stream {
		r.stream, r.selected = row.Stream, r.q.Prefix.Has(row.Stream)
	}
	wasRelayed := len(r.relayed) > 0 && row.Seq <= r.relayed[row.Stream]
	return r.selected && !wasRelayed
}

// isCommitted returns errOpen for a row of an open transaction, unless that ends only the row's stream.
func (r *Read) isCommitted(ctx context.Context, row *Row) (bool, error) {
	if len(row.Txn) == 0 || !r.hidesTransactions || r.fromOwner {
		return true, nil
	}
	outcome, err := r.commits.Outcome(ctx, row.Stream, TagOf(&row.ShardRow, r.before))
	switch {
	case err != nil:
		return false, err
	case outcome == txn.Committed:
		return true, nil
	case outcome.Hidden():
		r.lastAborted = row.Token()
		return false, nil
	}
	r.open = OpenTransaction{Transaction: r.commits.Latest(), Stream: row.Stream, At: row.Token().Pos()}
	if !r.holdsStreams() {
		return false, errOpen
	}
	r.selected = false
	r.q.OnOpen(r.open)
	return false, nil
}

// holdsStreams reports whether an open transaction ends only its own streams.
func (r *Read) holdsStreams() bool { return r.q.Prefix != nil && r.q.Cursor == nil }

// stopAtOpen fails a read that has promised its client a last position, after which the client might continue.
func (r *Read) stopAtOpen() error {
	if r.q.mustReachTo && r.open.Transaction != 0 {
		return fmt.Errorf("%w at row %s of stream %q, so the read cannot reach %s; retry later, or see strandline transactions list",
			ErrOpenTransaction, r.open.At, r.open.Stream, r.q.To)
	}
	if r.q.OnOpen != nil {
		r.q.OnOpen(r.open)
	}
	return nil
}

// LastAborted returns the last row that was omitted because its transaction was aborted, or zero.
func (r *Read) LastAborted() segment.Token { return r.lastAborted }

// reportOmitted lets a caller get past a long run of rows that its filter omits.
func (r *Read) reportOmitted(ctx context.Context) error {
	if r.content == nil || !r.content.ReportDue() {
		return nil
	}
	r.content.Report()
	return r.reportPosition(ctx)
}

// enterHistory precedes the rows of another source, which has the history of a term, or the published one if that is 0.
func (r *Read) enterHistory(term segment.Term) {
	if r.last.Term != 0 && r.last.Term != term {
		r.unverified = new(r.last)
	}
}

// verify fails if a takeover has dropped rows that the read continues after. It runs once the source has a row,
// because only then is the term that wrote the row certain to be in the catalog.
func (r *Read) verify(ctx context.Context) error {
	tok := r.unverified
	if tok == nil {
		return nil
	}
	r.unverified = nil
	return r.view.CheckToken(ctx, r.selection(), *tok)
}

// passTo records that no selected row of the chain is left before a seq, in a term's history or else the published one.
func (r *Read) passTo(term segment.Term, next segment.Seq) {
	if next > r.next.Seq {
		r.advanceTo(term, segment.Pos{Epoch: r.chain.Epoch, Seq: next})
	}
}

// advanceTo moves to a position as if the row before it had been omitted.
func (r *Read) advanceTo(term segment.Term, next segment.Pos) {
	r.advanced, r.next = true, next
	r.last = segment.Token{Epoch: next.Epoch, Term: term, Seq: next.Seq - 1}
	if term == 0 {
		r.uploaded = next.Seq
	}
}

// atStart reports whether the read wants the first live row, wherever that is.
func (r *Read) atStart() bool { return !r.advanced && r.q.From == segment.Pos{} }

// reachedEnd reports whether the read has passed its last position.
func (r *Read) reachedEnd() bool {
	return r.advanced && r.q.To != segment.Pos{} && r.q.To.Less(r.next)
}

// termIn returns the term for the tokens of an epoch's published rows.
func (r *Read) termIn(e segment.Epoch) segment.Term {
	if r.q.TermIn != nil {
		return r.q.TermIn(e)
	}
	return r.q.Origin.TermIn(e)
}

// sourceLimit returns how many rows to request from a source, or 0 for all.
func (r *Read) sourceLimit() int {
	if r.q.Limit == 0 || r.q.Filter != nil || r.q.Prefix != nil {
		return 0
	}
	return r.left
}

// minRefill is the fewest rows that a limited read requests after hidden rows have used up its limit.
const minRefill = 256

// refilling repeats a read of the bucket for as long as that ends at its limit, because hidden rows count towards it.
func refilling(b coldload.Bounds, read func(coldload.Bounds) (rows int, _ error)) error {
	for {
		rows, err := read(b)
		if err != nil {
			return err
		}
		if b.Limit == 0 || rows < b.Limit {
			return nil
		}
		b.Limit, b.Plan = max(2*min(rows, math.MaxInt32/2), minRefill), nil
	}
}
