package localtier

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func (f *fleet) wantRows(w *fleetWriter, rows segment.Seq) {
	f.Helper()
	if got := w.Status()[0].NextSeq - 1; got != rows {
		f.Errorf("the log has %d rows, want %d", got, rows)
	}
}

func TestSalvageStoresAnAppendInTwoQuarantinesOnce(t *testing.T) {
	t.Parallel()
	for _, order := range [][]string{{"a", "b"}, {"b", "a"}} {
		withFleet(t, 1, func(f *fleet) {
			a, b := f.strand(appendOf("p", 1), appendOf("p", 2), appendOf("p", 3))
			a.kill()
			f.appendAll(b, AckLocal, appendOf("p", 3), appendOf("p", 4), appendOf("p", 5))
			b.kill()
			time.Sleep(fleetLease)
			c := f.start("c", stealing)
			for i, name := range order {
				if got := f.salvage(f.start(name), c, SalvageOptions{}); got.Rows != uint64(3-i) || got.Resent["s"] != uint64(i) {
					f.Errorf("%v: %s gave %+v", order, name, got)
				}
			}
			f.wantRows(c, 1+5)
		})
	}
}

func TestRetryAroundASalvageIsStoredOnce(t *testing.T) {
	t.Parallel()
	p2 := appendOf("p", 2)
	keyed, timed, otherRows := p2, p2, p2
	keyed.keyed, timed.time, otherRows.payload = true, 5, "other"
	for name, c := range map[string]struct {
		left, retry sentAppend
		copies      segment.Seq
	}{
		"producer":      {p2, p2, 1},
		"key":           {keyed, keyed, 1},
		"explicit time": {timed, timed, 1},
		"resumed":       {p2, appendOf("p/resumed-2", 1), 1},
		"other rows":    {p2, otherRows, 2},
		"another time":  {timed, p2, 2},
	} {
		for _, when := range []string{"during", "after", "after a restart"} {
			t.Run(name+" "+when, func(t *testing.T) {
				withFleet(t, 1, func(f *fleet) {
					a := f.start("a")
					f.appendAll(a, AckShared, appendOf("p", 1))
					f.appendAll(a, AckLocal, c.left)
					a.kill()
					time.Sleep(fleetLease)
					b, retried := f.start("b", stealing), false
					retry := func() {
						if !retried {
							f.appendAll(b, AckLocal, c.retry, c.retry, appendOf(c.retry.producer, c.retry.sequence+1))
						}
						retried = true
					}
					a = f.start("a")
					f.salvage(a, b, SalvageOptions{Send: func(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (Result, error) {
						if when == "during" {
							retry()
						}
						return b.AppendWith(ctx, stream, rows, o)
					}})
					if a.kill(); when == "after a restart" {
						b.kill()
						b = f.start("b", stealing)
					}
					retry()
					f.wantRows(b, 2+c.copies)
				})
			})
		}
	}
}

func TestKafkaRetryAroundASalvageIsStoredOnce(t *testing.T) {
	t.Parallel()
	for early := range 4 { // batches that are retried during the salvage
		withFleet(t, 1, func(f *fleet) {
			createTopic(f.T, f.cat)
			a := f.start("a")
			producesAt(f.T, a.Writer, sequenced(0, 0, "0"), 0)
			a.noBucket.Store(true)
			batch := func(i int) topic.Batch { return sequenced(0, int32(i), strconv.Itoa(i)) }
			for i := 1; i <= 3; i++ {
				producesAt(f.T, a.Writer, leaderOnly(batch(i)), int64(i))
			}
			a.kill()
			time.Sleep(fleetLease)
			b, next := f.start("b", stealing), 1
			sendThrough := func(last int) {
				for ; next <= last; next++ {
					producesAt(f.T, b.Writer, batch(next), int64(next))
				}
			}
			got := f.salvage(f.start("a"), b, SalvageOptions{Send: func(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (Result, error) {
				sendThrough(early)
				return b.AppendWith(ctx, stream, rows, o)
			}})
			if got.Rows != uint64(3-early) {
				f.Errorf("%d early retries: %+v", early, got)
			}
			for range 2 {
				next = 1
				sendThrough(4)
			}
			f.wantRows(b, 5)
		})
	}
}

func TestProducerContinuesAtAnotherOwnerAfterRetryingSalvagedRows(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		a := f.start("a")
		producesAt(f.T, a.Writer, sequenced(0, 0, "0"), 0)
		f.appendAll(a, AckShared, appendOf("p", 1))
		a.noBucket.Store(true)
		send := func(w *fleetWriter, i int32) {
			producesAt(f.T, w.Writer, leaderOnly(sequenced(0, i, "x")), int64(i))
			f.appendAll(w, AckLocal, appendOf("p", uint64(i)+1))
		}
		send(a, 1)
		a.kill()
		time.Sleep(fleetLease)
		b := f.start("b", stealing)
		a = f.start("a")
		f.salvage(a, b, SalvageOptions{})
		a.kill()
		send(b, 1)
		b.kill()
		time.Sleep(fleetLease)
		c := f.start("c", stealing)
		if _, err := c.AppendWith(f.Context(), "s", []segment.Row{{}}, AppendOptions{Producer: Producer{"p", 4}, Ack: AckLocal}); !errors.Is(err, ErrSequence) {
			f.Errorf("an append after a gap: %v", err)
		}
		send(c, 2)
		send(c, 2)
		f.wantRows(c, 6)
	})
}
