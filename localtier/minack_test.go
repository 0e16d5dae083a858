package localtier

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/mirror/acklevel"
)

func TestMinAckRaisesEveryAppend(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		least                 acklevel.Level
		mirror                bool
		mirrored, unpublished int64 // rows, of three
	}{
		{acklevel.Local, false, 0, 3},
		{acklevel.Mirrored, false, 0, 0},
		{acklevel.Mirrored, true, 3, 3},
		{acklevel.Shared, true, 0, 0},
	} {
		withSlowBucket(t, 1, Config{Ack: AckLocal}, func(t *testing.T, b *slowBucket) {
			ctx, cat := t.Context(), b.writer.opts.Catalog
			_, err := topic.RecordPrefix(ctx, cat, "")
			noError(t, err)
			if c.mirror {
				b.enableMirror()
			}
			for _, level := range []acklevel.Level{acklevel.Shared, c.least} {
				noError(t, acklevel.SetMinimum(ctx, cat, level))
				time.Sleep(2 * witnessEvery)
			}
			before, _, _ := b.mirrorCounts()
			b.append("s", 1, AckDefault)
			b.append("s", 1, AckLocal)
			pending, err := b.writer.Topics().Enqueue(ctx, "topics/t/0", "", topic.Batch{Records: make([]topic.Record, 1)})
			noError(t, err)
			_, err = pending.Wait(ctx)
			noError(t, err)
			s, marked := b.writer.Status()[0], b.writer.shards[0].localMark.MayExist()
			if s.MirrorAcks-before != c.mirrored || int64(s.Unabsorbed) != c.unpublished || marked != (c.least == acklevel.Local) {
				t.Errorf("%+v: %d mirrored, %d unpublished, marked as local: %t", c, s.MirrorAcks-before, s.Unabsorbed, marked)
			}
			if got := b.writer.EffectiveAck(AckShared); got != AckShared {
				t.Errorf("%+v: shared became %s", c, got)
			}
		})
	}
}
