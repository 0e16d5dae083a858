package coldload

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// An erased row reads as a gap, whether or not its object has been rewritten (I17). Like trims,
// erasures are looked up once per plan. Cached chunks keep the stored bytes.

// erasedRows is a stream's erased rows in one epoch. The zero value has not been loaded.
type erasedRows struct {
	epoch segment.Epoch
	erasure.Seqs
}

// loadErased makes rd.erased that of a ref's epoch.
func (rd *reading) loadErased(ctx context.Context, ref *catalog.Ref) error {
	if rd.erased.epoch == ref.Epoch {
		return nil
	}
	seqs, err := rd.reader.cfg.Erasures.OfRef(ctx, ref)
	if err != nil {
		return err
	}
	rd.erased = erasedRows{ref.Epoch, seqs}
	return nil
}

// renewErased fails with errRefsChanged if rows were erased since the delivery of a ref began.
func (rd *reading) renewErased(ctx context.Context, ref *catalog.Ref) error {
	seqs, err := rd.reader.cfg.Erasures.OfRef(ctx, ref)
	if err != nil {
		return err
	}
	if seqs.Count() != rd.erased.Count() {
		return errRefsChanged
	}
	return nil
}

// deliverErased is deliverWatched for one frame that overlaps erased rows. They become gaps, so the
// watcher gets their offsets, and never a batch that has them.
func (s *span) deliverErased(w *records.Watcher, frame []byte, next, to segment.Seq, yield func(Row) bool) (_ segment.Seq, more bool, _ error) {
	erased := s.erased
	frames, err := erased.Apply(nil, frame, s.ref.First, s.ref.Last)
	if err != nil {
		return next, false, s.corrupt(next, err.Error())
	}
	s.erased = erasure.Seqs{}
	defer func() { s.erased = erased }()
	return s.deliverWatched(w, frames, next, to, yield)
}

// loadMask loads the chain's erased rows once per lifetime of a plan.
func (sc *scan) loadMask(ctx context.Context) (err error) {
	if sc.hasMask {
		return nil
	}
	sc.mask, err = sc.reader.cfg.Erasures.Mask(ctx, sc.chain)
	sc.hasMask = err == nil
	return err
}
