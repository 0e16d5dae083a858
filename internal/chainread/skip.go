package chainread

import (
	"errors"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// skipMissing applies SkipDeleted and SkipLost to the error of a round. It returns errNextRound if the read has
// moved past the missing rows, nil if its stream has no row left, and otherwise the error.
func (r *Read) skipMissing(err error) error {
	if err == nil || r.interrupted {
		return err
	}
	if next, ok := r.afterMissing(err); ok {
		r.q.From, r.next = next, next
		return errNextRound
	}
	if r.q.SkipDeleted && r.q.Stream != "" && IsAbsent(err) {
		return nil
	}
	return err
}

// afterMissing returns the position that follows the rows which an error reports, if the query skips those.
func (r *Read) afterMissing(err error) (_ segment.Pos, ok bool) {
	isDeleted := IsAny(err, coldload.ErrTrimmed, coldload.ErrDeleted)
	skips := r.q.SkipDeleted && isDeleted
	next := firstRemaining(err, r.chain.Epoch)
	if gone, ok := errors.AsType[*coldload.ReadError](err); ok && r.q.Stream != "" {
		skipsLost := r.q.SkipLost && gone.Accepted()
		return next, (skips || skipsLost) && r.next.Less(next)
	}
	if gone, ok := errors.AsType[*coldload.ScanError](err); ok {
		// r.next can be beyond First in a scan without an order between streams. Its selection.Progress repeats no row.
		skipsLost := r.q.SkipLost && gone.Accepted()
		return next, (skips || skipsLost) && r.q.From.Seq < next.Seq
	}
	return segment.Pos{}, false
}

// firstRemaining returns the first position after the rows that an error reports missing, or zero.
func firstRemaining(gone error, epoch segment.Epoch) segment.Pos {
	if stream, ok := errors.AsType[*coldload.ReadError](gone); ok {
		return stream.First
	}
	if chain, ok := errors.AsType[*coldload.ScanError](gone); ok {
		return segment.Pos{Epoch: epoch, Seq: chain.First}
	}
	return segment.Pos{}
}

// Next returns the first position of a stream that the read has neither delivered nor omitted. Zero is the first live row.
func (r *Read) Next() segment.Pos { return r.next }
