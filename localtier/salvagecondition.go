package localtier

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/segment"
)

// Salvage checks a frame's stream before it sends the frame, and a delete can come in between.
// So the frame has a condition, and the owner repeats the check in order with its deletes.

// salvageCondition starts such a value of AppendOptions.IfLast. A token follows, which has the
// position of the fork and the term of the rows.
const salvageCondition = "undeleted:"

func (f *salvageFilter) condition(term segment.Term) string {
	return salvageCondition + segment.Token{Epoch: f.fork.Epoch, Term: term, Seq: f.fork.Seq}.String()
}

// salvagedFrom returns the token of a request's salvage condition, if it has one.
func (q *request) salvagedFrom() (segment.Token, bool) {
	text, ok := strings.CutPrefix(q.IfLast, salvageCondition)
	if !ok || q.origin == nil && !isSalvage(q.Producer) {
		return segment.Token{}, false
	}
	from, err := segment.ParseToken(text)
	return from, err == nil
}

func (s *shardLog) enqueueUnlessDeleted(ctx context.Context, q *request, from segment.Token, frames [][]segment.Row, size int64) (first segment.Seq, queued tickets, err error) {
	cat, ok := s.catalog.(streamLookup)
	if !ok {
		return 0, queued, fmt.Errorf("%w: salvage needs a catalog with a Stream method", ErrInvalid)
	}
	for {
		q.tip = &streamTip{pausesEnded: s.pausesEnded.Load(), anyEnd: true}
		_, deleted, err := deletedSince(ctx, cat, q.stream, from.Pos(), from.Term)
		if err != nil {
			return 0, queued, err
		}
		if deleted {
			return 0, queued, fmt.Errorf("%w: stream %q was deleted or trimmed during the salvage; nothing was appended", ErrCondition, q.stream)
		}
		if first, queued, err = s.enqueue(ctx, q, frames, size); !errors.Is(err, errTipMoved) {
			return first, queued, err
		}
	}
}

// checkSalvageTerm evaluates and removes the part of a condition that stranded.InTerm added.
func (s *shardLog) checkSalvageTerm(q *request) error {
	ok := true
	if isSalvage(q.Producer) {
		q.IfLast, ok = stranded.CutTerm(s.chain.Epoch, s.term, q.IfLast)
	}
	if !ok {
		return fmt.Errorf("%w: shard %d changed its owner during the salvage; nothing was appended", ErrCondition, s.chain.Shard)
	}
	return nil
}
