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
	skipsDeleted := r.q.SkipDeleted && (errors.Is(err, coldload.ErrTrimmed) || errors.Is(err, coldload.ErrDeleted))
	if gone, ok := errors.AsType[*coldload.ReadError](err); ok && r.q.Stream != "" {
		skips := skipsDeleted || r.q.SkipLost && gone.Accepted()
		return gone.First, skips && r.next.Less(gone.First)
	}
	if gone, ok := errors.AsType[*coldload.ScanError](err); ok {
		// r.next can be beyond First in a scan without an order between streams. Its selection.Progress repeats no row.
		skips := skipsDeleted || r.q.SkipLost && gone.Accepted()
		return segment.Pos{Epoch: r.chain.Epoch, Seq: gone.First}, skips && r.q.From.Seq < gone.First
	}
	return segment.Pos{}, false
}

// Next returns the first position of a stream that the read has neither delivered nor omitted. Zero is the first live row.
func (r *Read) Next() segment.Pos { return r.next }
