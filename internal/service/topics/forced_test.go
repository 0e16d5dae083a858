package topics

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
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
				ctx, w, state := t.Context(), x.start(), catalog.StateOf(x.Cat)
				if w.appendLocal("s"); dead {
					w.Kill()
				}
				leaseEnd := sitetest.Must(x.Cat.Chain(ctx, segment.Chain{Epoch: 1}))(t).LeaseEnd
				fenced := sitetest.Must(x.forceDelete(ctx, "s", byPrefix))(t)
				failovers := sitetest.Must(stranded.List(ctx, state))(t)
				covered := sitetest.Must(stranded.DeletionOf(ctx, state, "s"))(t).Covers(segment.Pos{Epoch: 1, Seq: 1}, 1)
				if dead != (len(fenced) == 1) || len(failovers) != len(fenced) || dead != covered || dead == time.Now().Before(leaseEnd) {
					t.Errorf("fenced %v, failovers %v, term covered: %t, lease left: %v", fenced, failovers, covered, time.Until(leaseEnd))
				}
				if _, err := state.GetState(ctx, statetable.RebuildAfter03); (err == nil) != (dead && byPrefix) {
					t.Errorf("the exclusion of 0.3.0: %v", err)
				}
				if left := sitetest.Must(catalog.AllState(ctx, state, statetable.WitnessUploads))(t); len(left) > 0 {
					t.Errorf("requests remain: %v", left)
				}
				if dead {
					w = x.start()
				}
				w.appendLocal("s")
				w.Stop()
				if s := sitetest.Must(x.Cat.Stream(ctx, "s"))(t); max(s.LiveFrom.Seq, 1) != s.Last.Seq {
					t.Errorf("%+v, want one live row", s)
				}
			})
		})
	}
}

func TestForcedDeleteFailsIfARunningWriterIgnoresIt(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		row := sitetest.Must(x.Cat.AcquireChain(t.Context(), catalog.Acquire{Chain: segment.Chain{Epoch: 1}, Owner: segment.UUID{1}, Lease: time.Minute}))(t)
		time.AfterFunc(time.Second, func() {
			if _, err := x.Cat.RenewChain(t.Context(), row.Chain, row.Owner, row.Term, time.Minute); err != nil {
				t.Error(err)
			}
		})
		_, err := x.forceDelete(t.Context(), "s", false)
		x.Want(err, broker.ErrUnpublished)
	})
}
