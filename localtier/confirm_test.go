package localtier

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func (b *slowBucket) appendLater(stream string, sequence uint64, size int, ack Ack) (Result, error) {
	o := AppendOptions{Ack: ack, Producer: Producer{ID: stream, Sequence: sequence}, ConfirmLater: true}
	return b.writer.AppendWith(b.t.Context(), stream, []segment.Row{{Payload: make([]byte, size)}}, o)
}

func TestOneConfirmationCoversManyAppends(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ack        Ack
		size       int
		wantUpload bool
	}{
		"shared":                   {AckShared, 100, true},
		"mirrored":                 {AckMirrored, 100, false},
		"too large for the mirror": {AckMirrored, 512 << 10, true},
	} {
		withSlowBucket(t, 2, Config{}, func(t *testing.T, b *slowBucket) {
			const rounds, appends = 3, 10
			b.enableMirror()
			before, start := b.puts.Load(), time.Now()
			for i := range uint64(rounds * appends) {
				res, err := b.appendLater(b.streams[0], i+1, c.size, c.ack)
				if noError(t, err); !res.Pending {
					t.Fatalf("%s: %+v is not pending", name, res)
				}
				if (i+1)%appends != 0 {
					continue
				}
				current, err := b.writer.Confirm(t.Context(), res.Shard, res.Term, res.Last, c.ack)
				noError(t, err)
				if st := b.writer.Status()[0]; !current || (st.Unabsorbed == 0) != c.wantUpload || (st.MirrorBytes == 0) != c.wantUpload {
					t.Errorf("%s: after a confirmation, the status is %+v", name, st)
				}
			}
			puts := b.puts.Load() - before
			if (puts == rounds) != c.wantUpload || puts > rounds || time.Since(start) >= DefaultSharedWindow {
				t.Errorf("%s: %d PUTs in %v of virtual time, want one per upload and no window", name, puts, time.Since(start))
			}
			b.append(b.streams[1], 10, AckMirrored)
			if _, fallbacks, _ := b.mirrorCounts(); fallbacks > 0 {
				t.Errorf("%s: %d fallbacks, want the other shard to keep its mirror", name, fallbacks)
			}
		})
	}
}

func TestConfirmLaterRefusals(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		ctx := t.Context()
		if _, err := b.appendLater("s", 2, 1, AckShared); !errors.Is(err, ErrSequence) {
			t.Errorf("the second append of an unknown producer: %v", err)
		}
		if _, err := b.writer.AppendWith(ctx, "s", make([]segment.Row, 1), AppendOptions{ConfirmLater: true}); !errors.Is(err, ErrInvalid) {
			t.Errorf("an append without a producer: %v", err)
		}
		res, err := b.appendLater("s", 1, 1, AckLocal)
		if err != nil || res.Pending {
			t.Fatalf("a local append: %+v, %v", res, err)
		}
		for _, at := range []Result{{Term: res.Term, Last: res.Last + 1}, {Term: res.Term + 1, Last: res.Last}} {
			if _, err := b.writer.Confirm(ctx, 0, at.Term, at.Last, AckShared); !errors.Is(err, ErrInvalid) {
				t.Errorf("confirm seq %d of term %d: %v", at.Last, at.Term, err)
			}
		}
	})
}

func TestOnlyABulkLoadUploadsSmallParts(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		store := b.writer.shards[0].bucket.Set.First()
		rows := func() []segment.Row { return []segment.Row{{Payload: incompressible(11 << 20)}} }
		res, err := b.writer.AppendWith(t.Context(), "s", rows(), AppendOptions{Ack: AckShared, Producer: Producer{ID: "p", Sequence: 1}, ConfirmLater: true})
		noError(t, err)
		_, err = b.writer.Confirm(t.Context(), 0, res.Term, res.Last, AckShared)
		noError(t, err)
		_, err = b.writer.Append(t.Context(), "s", rows(), AckShared)
		noError(t, err)
		if got := store.Counters().Requests[objstore.OpUploadPart]; got != 2 {
			t.Errorf("%d parts, want two for the first slot and none for the second", got)
		}
	})
}

func TestConfirmAfterARestartPublishesTheRows(t *testing.T) {
	t.Parallel()
	w, down := newWorldWithOutage(t)
	a := w.open("a")
	down.Store(true)
	res, err := a.AppendWith(t.Context(), "s", make([]segment.Row, 2), AppendOptions{Ack: AckShared, Producer: Producer{ID: "p", Sequence: 1}, ConfirmLater: true})
	noError(t, err)
	abandon(t, a)
	a = w.open("a")
	confirm := func(ctx context.Context) error {
		current, err := a.Confirm(ctx, 0, res.Term, res.Last, AckShared)
		if current {
			t.Error("the term has not ended")
		}
		return err
	}
	wantTimeout(t, "a confirmation", confirm)
	down.Store(false)
	if noError(t, confirm(t.Context())); w.chain(0).NextSeq != res.Last+1 {
		t.Errorf("the chain's row is %+v", w.chain(0))
	}
	w.mustClose(a)
}
