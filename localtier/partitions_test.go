package localtier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/segment"
)

const partition0 = "topics/t/0"

func createTopic(t *testing.T, cat catalog.Catalog) {
	t.Helper()
	_, err := topic.RecordPrefix(t.Context(), cat, "")
	noError(t, err)
	_, err = cat.UpdateState(t.Context(), catalog.StateChange{Key: topic.TopicKeys + "t", Value: []byte("{}")})
	noError(t, err)
}

func batchOf(values ...string) topic.Batch {
	b := topic.Batch{AckAll: true}
	for _, v := range values {
		b.Records = append(b.Records, topic.Record{Time: 1, Key: []byte("k"), Value: []byte(v)})
	}
	return b
}

func sequenced(epoch int16, sequence int32, values ...string) topic.Batch {
	b := batchOf(values...)
	b.Producer = &topic.Producer{ID: 1, Epoch: epoch, Sequence: sequence}
	return b
}

func leaderOnly(b topic.Batch) topic.Batch {
	b.AckAll = false
	return b
}

func produceBatch(ctx context.Context, w *Writer, b topic.Batch) (int64, error) {
	pending, err := w.Topics().Enqueue(ctx, partition0, "", b)
	if err != nil {
		return -1, err
	}
	return pending.Wait(ctx)
}

func producesAt(t *testing.T, w *Writer, b topic.Batch, want int64) {
	t.Helper()
	if got, err := produceBatch(t.Context(), w, b); err != nil || got != want {
		t.Fatalf("got offset %d, %v; want %d", got, err, want)
	}
}

func refusesBatch(t *testing.T, w *Writer, b topic.Batch, want error) {
	t.Helper()
	if got, err := produceBatch(t.Context(), w, b); !errors.Is(err, want) || errors.Is(err, topic.ErrUncertain) {
		t.Fatalf("got offset %d, %v; want %v", got, err, want)
	}
}

func endsAt(t *testing.T, w *Writer, want int64) {
	t.Helper()
	if got, err := w.Topics().End(t.Context(), partition0); err != nil || got.Next != want {
		t.Fatalf("got the end %+v, %v; want offset %d", got, err, want)
	}
}

// storesRecords compares the partition in the bucket with a list of OFFSET:KEY:VALUE:TXN.
func storesRecords(t *testing.T, w *Writer, want string) {
	t.Helper()
	noError(t, w.Flush(t.Context()))
	plan, err := w.opts.Catalog.Plan(t.Context(), catalog.PlanRequest{Stream: partition0})
	noError(t, err)
	var got []string
	for i := range plan.Refs {
		ref := &plan.Refs[i]
		noError(t, slotread.EachRow(t.Context(), w.opts.Classes, ref, ref.First, ref.Last, func(row segment.Row) bool {
			r, _ := topic.FromRow(row)
			got = append(got, fmt.Sprintf("%d:%s:%s:%s", r.Offset, r.Key, r.Value, r.Txn))
			return true
		}))
	}
	if got := strings.Join(got, " "); got != want {
		t.Fatalf("stored %q, want %q", got, want)
	}
}

func TestPartitionNumbersNativeAppends(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a")
		add := func(stream string, txn []byte, o AppendOptions) error {
			_, err := w.AppendWith(f.Context(), stream, []segment.Row{{Payload: []byte("n"), Txn: txn}}, o)
			return err
		}
		noError(f.T, add(partition0, nil, AppendOptions{})) // unpublished when the prefix is recorded
		createTopic(f.T, f.cat)
		time.Sleep(2 * witnessEvery)
		for range 2 {
			noError(f.T, add(partition0, []byte("txn"), AppendOptions{Producer: Producer{"p", 1}}))
		}
		lookalike := (&topic.Record{Offset: 99}).Row().Txn
		explicit := (&topic.Record{Offset: 99, Key: []byte("key"), Value: []byte("n")}).Explicit()
		noError(f.T, add(partition0, lookalike, AppendOptions{}))
		noError(f.T, add(partition0, explicit, AppendOptions{}))
		if err := add("topics/t/other", explicit, AppendOptions{}); !errors.Is(err, ErrInvalid) {
			f.Errorf("a key outside a partition: %v", err)
		}
		if err := add(partition0, nil, AppendOptions{IfLast: "none"}); !errors.Is(err, ErrCondition) {
			f.Errorf("a condition that fails: %v", err)
		}
		producesAt(f.T, w.Writer, batchOf("v"), 4)
		storesRecords(f.T, w.Writer, "-1::n: 1::n:txn 2::n:"+string(lookalike)+" 3:key:n: 4:k:v:")
	})
}

func TestPartitionWrapsALookalikeAtOnce(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a")
		createTopic(f.T, f.cat)
		lookalike := (&topic.Record{Offset: 99, Value: []byte{}}).Row()
		_, err := w.Append(f.Context(), partition0, []segment.Row{lookalike}, AckShared)
		noError(f.T, err)
		storesRecords(f.T, w.Writer, "0:::"+string(lookalike.Txn))
	})
}

func TestPartitionOffsetsAreDenseUnderConcurrency(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		w := f.start("a")
		var all sync.WaitGroup
		var want []string
		for i := range 40 {
			want = append(want, fmt.Sprintf("%d::v:", i))
			all.Go(func() {
				var err error
				if i%2 == 0 {
					_, err = w.Append(f.Context(), partition0, []segment.Row{{Payload: []byte("v")}}, AckLocal)
				} else {
					_, err = produceBatch(f.Context(), w.Writer, topic.Batch{Records: []topic.Record{{Value: []byte("v")}}})
				}
				if err != nil {
					f.Error(err)
				}
			})
		}
		all.Wait()
		storesRecords(f.T, w.Writer, strings.Join(want, " "))
	})
}

func TestPartitionPipelinesAndShowsOnlyAbsorbedRows(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		w := f.start("a")
		w.noBucket.Store(true)
		var pending []topic.Pending
		for i := range int32(3) {
			p, err := w.Topics().Enqueue(f.Context(), partition0, "", sequenced(0, i, "v"))
			noError(f.T, err)
			pending = append(pending, p)
		}
		producesAt(f.T, w.Writer, leaderOnly(batchOf("v")), 3)
		brief, cancel := context.WithTimeout(f.Context(), time.Second)
		defer cancel()
		if _, err := produceBatch(brief, w.Writer, sequenced(0, 0, "v")); !errors.Is(err, topic.ErrUncertain) {
			f.Errorf("a retry of rows that are not in the bucket: %v", err)
		}
		endsAt(f.T, w.Writer, 0)
		w.noBucket.Store(false)
		for i, p := range pending {
			if got, err := p.Wait(f.Context()); err != nil || got != int64(i) {
				f.Errorf("batch %d: offset %d, %v", i, got, err)
			}
		}
		time.Sleep(time.Second)
		w.noCatalog.Store(true)
		endsAt(f.T, w.Writer, 4)
	})
}

func TestPartitionLeaderAcksDoNotDelayFailover(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		a, b := f.start("a"), f.start("b")
		f.after(5*time.Second, "[0]", b)
		producesAt(f.T, a.Writer, sequenced(0, 0, "a"), 0)
		a.noBucket.Store(true)
		producesAt(f.T, a.Writer, leaderOnly(batchOf("lost")), 1)
		producesAt(f.T, a.Writer, leaderOnly(sequenced(0, 1, "resent")), 2)
		a.kill()
		f.after(15*time.Second, "[1]", b)
		producesAt(f.T, b.Writer, sequenced(0, 1, "resent"), 1)
		if got := f.salvage(f.start("a"), b, SalvageOptions{}); got.Rows != 1 || got.Resent[partition0] != 1 {
			f.Errorf("salvage: %+v", got)
		}
		storesRecords(f.T, b.Writer, "0:k:a: 1:k:resent: 2:k:lost:")
	})
}

func TestPartitionKeepsMirroredRowsInATakeover(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		a := f.start("a")
		noError(f.T, a.opts.mirror.Enable(f.Context()))
		producesAt(f.T, a.Writer, sequenced(0, 0, "a"), 0) // opens the gate
		producesAt(f.T, a.Writer, sequenced(0, 1, "b"), 1) // creates the key
		noError(f.T, a.Flush(f.Context()))
		a.noBucket.Store(true)
		producesAt(f.T, a.Writer, leaderOnly(sequenced(0, 2, "c")), 2)
		endsAt(f.T, a.Writer, 3)
		a.kill()
		b := f.start("b", stealing)
		producesAt(f.T, b.Writer, sequenced(0, 2, "c"), 2)
		producesAt(f.T, b.Writer, sequenced(0, 3, "d"), 3)
	})
}

func TestPartitionContinuesAfterARestart(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		w := f.start("a")
		producesAt(f.T, w.Writer, batchOf("a"), 0)
		w.noBucket.Store(true)
		producesAt(f.T, w.Writer, leaderOnly(batchOf("b", "c")), 1)
		w.kill()
		w = f.start("a")
		endsAt(f.T, w.Writer, 3)
		producesAt(f.T, w.Writer, batchOf("d"), 3)
	})
}

func TestPartitionContinuesWithoutRows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end  func(*fleet, *fleetWriter)
		next int64
	}{
		"quiet":    {func(*fleet, *fleetWriter) { time.Sleep(partitions.QuietTime + 2*pressureLook) }, 2},
		"released": {func(f *fleet, w *fleetWriter) { noError(f.T, w.Close(f.Context())) }, 2},
		"unsaved":  {func(*fleet, *fleetWriter) {}, 5}, // the last row's seq
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withFleet(t, 1, func(f *fleet) {
				createTopic(f.T, f.cat)
				a := f.start("a")
				f.write(a, AckShared, "x", "y", "z")
				producesAt(f.T, a.Writer, sequenced(0, 0, "a", "b"), 0)
				f.remove(partition0)
				c.end(f, a)
				a.kill()
				b := f.start("b", stealing)
				endsAt(f.T, b.Writer, c.next)
				producesAt(f.T, b.Writer, sequenced(0, 0, "a", "b"), -1)
				producesAt(f.T, b.Writer, batchOf("c"), c.next)
			})
		})
	}
}

func TestPartitionSkipsLostOffsetsOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	createTopic(t, w.cat)
	wr := w.open("a")
	producesAt(t, wr, batchOf("a"), 0)
	for round, next := range []int64{1 + topic.LossGap, 1 + 2*topic.LossGap} {
		w.mustClose(wr)
		w.reshard(1)
		for range 2 {
			noError(t, topic.RecordLoss(t.Context(), w.cat, topic.OffsetGap{At: segment.Pos{Epoch: w.topo.Epoch}}))
		}
		wr = w.open(fmt.Sprint(round))
		endsAt(t, wr, next)
	}
	producesAt(t, wr, batchOf("b"), 1+2*topic.LossGap)
	abandon(t, wr)
	wr = w.open("b", steal)
	endsAt(t, wr, 2+2*topic.LossGap)
	w.mustClose(wr)
}

func TestPartitionReturnsOffsetsAfterAFullDisk(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		disk := powercut.New()
		w := f.start("a", stealing, func(o *Options) { o.Config.WAL.FS = disk })
		producesAt(f.T, w.Writer, sequenced(0, 0, "a"), 0)
		time.Sleep(time.Second)
		disk.KeepFull()
		brief, cancel := context.WithTimeout(f.Context(), time.Second)
		defer cancel()
		if _, err := produceBatch(brief, w.Writer, sequenced(0, 1, strings.Repeat("x", 1<<16))); !errors.Is(err, ErrDiskFull) || errors.Is(err, topic.ErrUncertain) {
			f.Fatalf("on a full disk: %v", err)
		}
		disk.SetFree(-1)
		producesAt(f.T, w.Writer, sequenced(0, 1, "b"), 1) // waits out the backpressure
		storesRecords(f.T, w.Writer, "0:k:a: 1:k:b:")
	})
}

func TestPartitionRecognisesTheLastFiveBatches(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	createTopic(t, w.cat)
	wr := w.open("a")
	const start = math.MaxInt32 - 6 // the sequence wraps inside the fourth batch
	batch := func(i int64, value string) topic.Batch {
		return sequenced(3, int32((start+2*i)&math.MaxInt32), fmt.Sprint(i), value)
	}
	next := int64(0)
	for round, change := range []func(){
		func() {},
		func() { abandon(t, wr); wr = w.open("b", steal) },
		func() { w.mustClose(wr); w.reshard(3); wr = w.open("c") },
		func() { w.mustClose(wr); w.reshard(2); wr = w.open("d") },
	} {
		for ; next < int64(6+round); next++ {
			producesAt(t, wr, batch(next, "v"), 2*next)
		}
		change()
		for i := next - 5; i < next; i++ {
			producesAt(t, wr, batch(i, "v"), 2*i)
			refusesBatch(t, wr, batch(i, "other"), topic.ErrSequence)
		}
		otherKey := batch(next-1, "v")
		otherKey.Records[1].Key = nil
		for _, b := range []topic.Batch{batch(next-6, "v"), batch(next+1, "v"), otherKey, sequenced(4, 1, "v")} {
			refusesBatch(t, wr, b, topic.ErrSequence)
		}
		refusesBatch(t, wr, sequenced(2, 0, "v"), topic.ErrProducerEpoch)
	}
	producesAt(t, wr, sequenced(4, 0, "v"), 2*next)
	refusesBatch(t, wr, batch(next-1, "v"), topic.ErrProducerEpoch)

	pending, err := wr.Topics().Enqueue(t.Context(), partition0, namespace.ForPrefixes([]string{"topics/"}), sequenced(0, 0, "v"))
	noError(t, err)
	if got, err := pending.Wait(t.Context()); err != nil || got != 2*next+1 {
		t.Errorf("the same producer ID under a limited token: offset %d, %v", got, err)
	}
	w.mustClose(wr)
}

// prefixReads counts the reads of the topic prefix.
type prefixReads struct {
	catalog.Catalog
	n *atomic.Int64
}

func (c prefixReads) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	if strings.HasPrefix(key, statetable.Kafka) {
		c.n.Add(1)
	}
	return c.Catalog.GetState(ctx, key)
}

func TestWriterWithoutTopicsDoesNotPollForThem(t *testing.T) {
	t.Parallel()
	withFleet(t, 2, func(f *fleet) {
		var reads atomic.Int64
		w := f.start("a", func(o *Options) { o.Catalog = prefixReads{f.cat, &reads} })
		f.write(w, AckShared, "plain", "shop/7")
		if time.Sleep(time.Minute); reads.Load() != 0 {
			f.Errorf("%d queries", reads.Load())
		}
		for range 3 {
			f.write(w, AckShared, "logs/web/1", "logs/db/2")
			time.Sleep(time.Minute)
		}
		if reads.Load() != 1 {
			f.Errorf("%d queries for streams that look like partitions", reads.Load())
		}
		createTopic(f.T, f.cat)
		if time.Sleep(2 * witnessEvery); w.Topics().Prefix().Get() != topic.DefaultPrefix || reads.Load() != 1 {
			f.Errorf("the prefix is %q after %d queries", w.Topics().Prefix().Get(), reads.Load())
		}
	})
}

func TestPartitionIsNumberedAsSoonAsThePrefixIsRecorded(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a")
		createTopic(f.T, f.cat)
		_, err := w.Append(f.Context(), partition0, []segment.Row{{Payload: []byte("n")}}, AckLocal)
		noError(f.T, err)
		storesRecords(f.T, w.Writer, "0::n:")
	})
}

func TestPartitionKeepsTheGapOfALossWhenItsRowsAreDeleted(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		createTopic(f.T, f.cat)
		a := f.start("a")
		producesAt(f.T, a.Writer, batchOf("a"), 0)
		noError(f.T, a.Close(f.Context()))
		noError(f.T, topic.RecordLoss(f.Context(), f.cat, topic.OffsetGap{At: segment.Pos{Epoch: 1, Seq: 2}}))
		b := f.start("b", stealing)
		producesAt(f.T, b.Writer, batchOf("b"), 1+topic.LossGap)
		b.kill()
		f.remove(partition0)
		endsAt(f.T, f.start("c", stealing).Writer, 2+topic.LossGap)
	})
}

func TestPartitionRecognisesDeletedBatches(t *testing.T) {
	t.Parallel()
	for _, deleted := range []int64{4, 5, 9, 10} {
		withFleet(t, 1, func(f *fleet) {
			createTopic(f.T, f.cat)
			batch := func(offset int64, value string) topic.Batch { // the sequence wraps
				return sequenced(1, int32((math.MaxInt32-4+offset)&math.MaxInt32), "v", value)
			}
			a := f.start("a")
			for i := range int64(5) {
				producesAt(f.T, a.Writer, batch(2*i, "v"), 2*i)
			}
			noError(f.T, a.Close(f.Context()))
			_, err := f.cat.TrimStream(f.Context(), partition0, segment.Pos{Epoch: 1, Seq: segment.Seq(deleted + 1)})
			noError(f.T, err)
			b := f.start("b", stealing)
			for i := range int64(5) {
				want := 2 * i
				if want+2 <= deleted { // the slot of a partly deleted batch remains
					want = -1
				}
				producesAt(f.T, b.Writer, batch(2*i, "v"), want)
			}
			for _, other := range []topic.Batch{batch(8, "other"), batch(7, "v"), batch(9, "v"), batch(11, "v")} {
				refusesBatch(f.T, b.Writer, other, topic.ErrSequence)
			}
			producesAt(f.T, b.Writer, batch(10, "v"), 10)
		})
	}
}
