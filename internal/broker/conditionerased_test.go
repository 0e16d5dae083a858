package broker_test

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// erasedStages change how the erased rows are stored, or who owns them.
var erasedStages = map[string]func(*sitetest.Site, *sitetest.Writer, *broker.Broker) (*sitetest.Writer, *broker.Broker){
	"at once": func(_ *sitetest.Site, w *sitetest.Writer, b *broker.Broker) (*sitetest.Writer, *broker.Broker) {
		return w, b
	},
	"rewritten, new owner": func(x *sitetest.Site, w *sitetest.Writer, _ *broker.Broker) (*sitetest.Writer, *broker.Broker) {
		x.Audit()
		x.Audit()
		w.Kill()
		return startWriter(x, broker.Options{})
	},
	"resharded": func(x *sitetest.Site, w *sitetest.Writer, _ *broker.Broker) (*sitetest.Writer, *broker.Broker) {
		x.Must(w.Log.Close(x.T.Context()))
		x.Reshard(2)
		return startWriter(x, broker.Options{})
	},
}

// afterErasures runs a test for each stage and each choice of erased rows of stream "s".
func afterErasures(t *testing.T, test func(x *sitetest.Site, w *sitetest.Writer, s *broker.Session, all, left []segment.Seq)) {
	choices := map[string][]int{"middle": {2, 3, 4}, "last": {8}, "two batches": {4, 5, 6, 7, 8}, "all": {0, 1, 2, 3, 4, 5, 6, 7, 8}}
	for stageName, stage := range erasedStages {
		for name, indexes := range choices {
			t.Run(stageName+"/"+name, func(t *testing.T) {
				sitetest.Run(t, 1, func(_ *testing.T, x *sitetest.Site) {
					w, b := startWriter(x, broker.Options{})
					all := writeInterleaved(x, w, b)
					erased, left := splitErased(all, indexes)
					x.Erase("s", erased...)
					w, b = stage(x, w, b)
					test(x, w, b.As(broker.Caller{}), all, left)
				})
			})
		}
	}
}

func TestConditionIgnoresErasedRows(t *testing.T) {
	afterErasures(t, func(x *sitetest.Site, w *sitetest.Writer, s *broker.Session, all, left []segment.Seq) {
		ctx, lastRead := x.T.Context(), segment.Seq(0)
		if len(left) > 0 {
			lastRead = left[len(left)-1]
		}
		text := func(seq segment.Seq) string {
			if seq == 0 {
				return "none"
			}
			return segment.Pos{Epoch: 1, Seq: seq}.String()
		}
		appendIf := func(seq segment.Seq) error {
			return sitetest.ErrOf(w.Log.AppendWith(ctx, "s", []segment.Row{{Payload: []byte("x")}}, localtier.AppendOptions{IfLast: text(seq)}))
		}
		for seq := range all[len(all)-1] + 2 {
			holds := seq == lastRead || seq > lastRead && slices.Contains(all, seq)
			_, err := s.Trim(ctx, "s", broker.Position{Pos: segment.Pos{Epoch: 1, Seq: 1}}, broker.DeleteOptions{IfLast: text(seq)})
			if holds {
				x.Must(err)
				continue
			}
			x.Want(err, localtier.ErrCondition)
			x.Want(appendIf(seq), localtier.ErrCondition)
		}
		var racing sync.WaitGroup
		var results [4]error
		for i := range results {
			racing.Go(func() { results[i] = appendIf(lastRead) })
		}
		racing.Wait()
		won := slices.DeleteFunc(results[:], func(err error) bool { return errors.Is(err, localtier.ErrCondition) })
		if len(won) != 1 || won[0] != nil {
			x.T.Errorf("the appends that were not refused returned %v, want one success", won)
		}
	})
}

func TestConditionFailsForATrimmedRowBeforeErasedOnes(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, b := startWriter(x, broker.Options{})
		all, s := writeInterleaved(x, w, b), b.As(broker.Caller{})
		at := func(i int) segment.Pos { return segment.Pos{Epoch: 1, Seq: all[i]} }
		x.Erase("s", all[7:]...)
		trimIf := func(last string) error {
			return sitetest.ErrOf(s.Trim(t.Context(), "s", broker.Position{Pos: at(7)}, broker.DeleteOptions{IfLast: last}))
		}
		x.Must(trimIf(""))
		x.Want(trimIf(at(5).String()), localtier.ErrCondition)
		x.Must(trimIf(at(6).String()))
		x.Must(sitetest.ErrOf(s.Delete(t.Context(), "s", broker.DeleteOptions{IfLast: "none"})))
	})
}

func TestCountsOmitErasedRows(t *testing.T) {
	afterErasures(t, func(x *sitetest.Site, _ *sitetest.Writer, s *broker.Session, _, left []segment.Seq) {
		usage := sitetest.Must(s.Usage(x.T.Context(), health.UsageQuery{Prefix: "s"}))(x.T).Total
		if usage.Rows != int64(len(left)) || usage.Estimated {
			x.T.Errorf("usage: %+v, want exactly %d rows", usage, len(left))
		}
		var listed []broker.Stream
		x.Must(sitetest.ErrOf(s.Streams(x.T.Context(), broker.StreamQuery{Prefix: "s", Details: true}, func(st *broker.Stream) error {
			listed = append(listed, *st)
			return nil
		})))
		if size := listed[0].Details.Size; size.Rows != int64(len(left)) || size.Estimated {
			x.T.Errorf("listing: %+v, want exactly %d rows", size, len(left))
		}
	})
}
