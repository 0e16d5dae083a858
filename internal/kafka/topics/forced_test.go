package topics

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func (w *topicWriter) appendLocal(stream string) {
	sitetest.Must(w.Log.Append(w.x.T.Context(), stream, []segment.Row{{Time: 1}}, localtier.AckLocal))(w.x.T)
}

func (x *topicSite) forceDelete(ctx context.Context, name string, byPrefix bool) ([]segment.Shard, error) {
	if byPrefix {
		done, err := x.command().caller.DeletePrefix(ctx, broker.PrefixDelete{Prefix: name, Force: true})
		return done.Skipped, err
	}
	done, err := x.command().caller.Delete(ctx, name, broker.DeleteOptions{Force: true})
	return done.Skipped, err
}

func TestForcedDeleteCoversExactlyTheEarlierRows(t *testing.T) {
	for variant := range 4 {
		dead, byPrefix := variant&1 != 0, variant&2 != 0
		t.Run(fmt.Sprintf("dead=%t prefix=%t", dead, byPrefix), func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				ctx, w := t.Context(), x.start()
				if w.appendLocal("s"); dead {
					w.Kill()
				}
				skipped := sitetest.Must(x.forceDelete(ctx, "s", byPrefix))(t)
				covered := sitetest.Must(stranded.DeletionOf(ctx, x.Cat, "s"))(t).Covers(segment.Pos{Epoch: 1, Seq: 1}, 1)
				if term := sitetest.Must(x.Cat.Chain(ctx, segment.Chain{Epoch: 1}))(t).Term; len(skipped) != 1 || dead != covered || term != 1 {
					t.Errorf("skipped %v, term %d, covered for salvage: %t", skipped, term, covered)
				}
				if dead {
					w = x.start()
				}
				w.appendLocal("s")
				w.Stop()
				if left := sitetest.Must(stranded.ListForced(ctx, x.Cat))(t); len(left) > 0 {
					t.Errorf("records remain: %v", left)
				}
				if s := sitetest.Must(x.Cat.Stream(ctx, "s"))(t); max(s.LiveFrom.Seq, 1) != s.Last.Seq {
					t.Errorf("%+v, want one live row", s)
				}
			})
		})
	}
}

func TestForcedDeleteWaitsOnlyForAWriterThatMayBeInContact(t *testing.T) {
	for lease, waits := range map[time.Duration][]time.Duration{time.Hour: {stranded.ForcedWait, 0}, time.Second: {0, 0}} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			sitetest.Must(x.Cat.AcquireChain(t.Context(), catalog.Acquire{Chain: segment.Chain{Epoch: 1}, Owner: segment.UUID{1}, Lease: lease}))(t)
			sitetest.Must(x.Cat.UpdateState(t.Context(), stranded.Holder{Epoch: 1, Writer: segment.UUID{1}, Term: 1}.Mark()))(t)
			time.Sleep(time.Minute) // virtual, like the waits
			for i, want := range waits {
				began := time.Now()
				if skipped := sitetest.Must(x.forceDelete(t.Context(), "s", i > 0))(t); len(skipped) != 1 || time.Since(began) != want {
					t.Errorf("lease %v: delete %d skipped %v and took %v, want %v", lease, i, skipped, time.Since(began), want)
				}
			}
		})
	}
}

func TestCancelledForcedDeleteDeletesNothing(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.appendLocal("s")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := x.forceDelete(ctx, "s", false)
		x.Want(err, context.DeadlineExceeded)
		time.Sleep(2 * time.Minute)
		left := sitetest.Must(stranded.ListForced(t.Context(), x.Cat))(t)
		if s := sitetest.Must(x.Cat.Stream(t.Context(), "s"))(t); s.Last.Less(s.LiveFrom) || len(left) > 0 {
			t.Errorf("%+v, with the records %v", s, left)
		}
	})
}
