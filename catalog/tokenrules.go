package catalog

import (
	"errors"
	"fmt"

	"github.com/strandline/strandline/segment"
)

var (
	// ErrForked: the history went on without the rows that a token stands behind.
	ErrForked = errors.New("catalog: history forked")
	// ErrNoPosition: a token that this deployment cannot have handed out.
	ErrNoPosition = errors.New("not a position in this deployment")
)

// ForkedError says where. It matches ErrForked.
type ForkedError struct {
	Token  segment.Token
	Forked segment.Seq  // first seq that is not the token's history any more
	Term   segment.Term // the later term that wrote it
	// Undone means that a restore from a backup removed the rows. Token.Term may then be 0.
	Undone bool
	// From is the first position that such a restore did not keep, or zero if that is unknown. It can be
	// in an earlier epoch than Token.
	From segment.Pos
}

func (e *ForkedError) undoneText() string {
	if e.From == (segment.Pos{}) {
		return fmt.Sprintf("%v: a restore from a backup undid epoch %d: discard results derived from its rows, and continue in an epoch that strandline topology show lists",
			ErrForked, e.Token.Epoch)
	}
	return fmt.Sprintf("%v: a restore from a backup undid position %s: read again from %s, and discard results derived from the rows from there on",
		ErrForked, e.Token.Pos(), e.From)
}

func (e *ForkedError) Error() string {
	if e.Undone {
		return e.undoneText()
	}
	return fmt.Sprintf("%v: position %s follows rows of term %d that never reached the bucket; from seq %d the log belongs to term %d: read "+
		"again from %d.%d, and discard results derived from the replaced rows", ErrForked, e.Token, e.Token.Term, e.Forked, e.Term, e.Token.Epoch, e.Forked)
}

// Unwrap makes errors.Is(err, ErrForked) true.
func (e *ForkedError) Unwrap() error { return ErrForked }

// NoPositionError says why. It matches ErrNoPosition.
type NoPositionError struct {
	Token segment.Token
	Never string // what never was, and what was
}

func (e *NoPositionError) Error() string {
	return fmt.Sprintf("%s is %v: %s; use a token returned by append or pull, or a plain seq", e.Token, ErrNoPosition, e.Never)
}

// Unwrap makes errors.Is(err, ErrNoPosition) true.
func (e *NoPositionError) Unwrap() error { return ErrNoPosition }

// CheckToken says whether whoever stands at tok stands in the chain's history: it is
// *ForkedError if not, and *NoPositionError if no owner of the chain had the token's term.
// terms are the chain's, in the token's epoch, in any order.
//
// AcquireChain writes the row of a term before its owner hands out a token of it, so a
// term without a row never was. A chain without any term was never acquired, and its
// positions are checked by what is read.
//
// A term begins at the first slot of it that is absorbed; until then positions are its
// predecessors'. So the history of a token ends with the last row that its own term, or
// one before it, had absorbed, and it is final once a later term has begun. Until then
// rows beyond it may still be on their way: no fork, however many terms were acquired.
// A resumed owner publishes the rows of the term before under that term, and begins its
// own after them: what it acknowledged stays history.
//
// The term of a rebuild is later than every other, including those that only the lost catalog
// knew. A row of term 0 covers the rows whose terms a rebuild could not recover.
func CheckToken(terms []TermRow, tok segment.Token) error {
	tok.Term, _, _ = tok.Term.SplitShard()
	var end segment.Seq // of the token's history
	var later *TermRow  // the earliest later term that has begun
	var newest segment.Term
	acquired := false // the token's own term
	unknown := false  // some terms were not recovered
	for i := range terms {
		t := &terms[i]
		newest = max(newest, t.Term)
		acquired = acquired || t.Term == tok.Term
		rebuild := t.Owner == RebuildOwner()
		acquired = acquired || rebuild && t.Term < tok.Term
		unknown = unknown || t.Term == 0 && t.First != 0
		switch {
		case t.First == 0: // acquired, nothing absorbed
		case t.Term <= tok.Term && !rebuild:
			end = max(end, t.LastSeq)
		case later == nil || t.Term < later.Term:
			later = t
		}
	}
	switch {
	case later != nil && tok.Seq > end:
		// Also of a term whose row is gone: this says from where to read again.
	case unknown && !acquired:
		return &NoPositionError{Token: tok, Never: fmt.Sprintf("cannot verify term %d, whose history was not in the bucket when the catalog was rebuilt", tok.Term)}
	case len(terms) > 0 && !acquired:
		return &NoPositionError{Token: tok, Never: fmt.Sprintf("its shard never had a term %d, the newest is %d", tok.Term, newest)}
	default:
		return nil
	}
	return &ForkedError{Token: tok, Forked: end + 1, Term: later.Term}
}
