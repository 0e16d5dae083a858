package topics

import (
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
)

// createCopy creates orders for an import, and returns its ID.
func (w *topicWriter) createCopy(partitions int32) string {
	t := w.x.T
	sitetest.Must(w.CreateTopic(t.Context(), NewTopic{Name: "orders", Partitions: partitions, Configs: map[string]string{importwire.Config: "copying source"}}))(t)
	return sitetest.Must(w.Definition(t.Context(), "orders"))(t).ID
}

func (w *topicWriter) finishCopy() {
	w.x.Must(setConfig(w.x.T, w.Session, importwire.Config, "finished source"))
}

// offsetsIn returns a span with one batch. Each record's time in milliseconds is its offset.
func offsetsIn(from, to int64, offsets ...int64) topic.Imported {
	var b topic.Batch
	for _, offset := range offsets {
		b.Records = append(b.Records, topic.Record{Offset: offset, Time: offset * int64(time.Millisecond), Value: make([]byte, 200)})
	}
	return topic.Imported{From: from, To: to, Batches: []topic.Batch{b}}
}

// copyTo gives a span to the log for each of the first partitions, and then waits.
func (w *topicWriter) copyTo(partitions int32, in topic.Imported) error {
	ctx, all := w.x.T.Context(), make([]topic.Pending, partitions)
	for i := range partitions {
		var err error
		if all[i], err = w.Log.Topics().Import(ctx, ordersStream(i), in); err != nil {
			return err
		}
	}
	for _, p := range all {
		if _, err := p.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// wantHoles reads two partitions from around each record, in every mode.
func (w *topicWriter) wantHoles(start, end, counted int64, offsets []int64) {
	t := w.x.T
	t.Helper()
	for n, offset := range slices.Backward(slices.Concat([]int64{start + 1}, offsets, []int64{end - 2})) {
		for from := offset + 2; from >= offset-1; from-- {
			for _, maxBytes := range []int{1, 1 << 20} {
				req := fetchOfAll(1 + int32(from%2))
				req.MaxBytes, req.Committed = maxBytes, n%2 == 0
				w.wantSurvivors(req, from, end, offsets)
			}
		}
	}
	w.wantEarliest(2, start)
	w.x.Want(w.fetch(start-1).Err, ErrOffsetRange)
	last := offsets[len(offsets)-1]
	for millis, want := range map[int64]int64{Earliest: start, Latest: end, LargestTime: last, 0: offsets[0], last - 1: last, last + 1: -1} {
		if got, _, err := w.ListOffset(t.Context(), orders0, millis); got != want || err != nil {
			t.Fatalf("offset at time %d: %d, %v; want %d", millis, got, err, want)
		}
	}
	for _, got := range sitetest.Must(w.x.command().Partitions(t.Context(), "orders", 0, 2))(t) {
		if got.Start != start || got.End != end || got.Records != counted {
			t.Fatalf("a command sees %+v, want [%d, %d) with %d records", got, start, end, counted)
		}
	}
}

func TestFetchCrossesImportedHoles(t *testing.T) {
	// Holes count as records, except for multiples of 2^32, which look like the gaps of undeletes.
	for _, c := range []struct{ start, hole, counted int64 }{{0, 5, 34}, {100, 1<<31 + 5, 5<<31 + 34}, {0, 1 << 32, 9}, {1 << 40, 1<<33 + 7, 44}} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			x.Must(w.copyTo(2, topic.Imported{To: c.start, Trimmed: true, TopicID: w.createCopy(2)}))
			a, b, end := c.start+c.hole, c.start+2*c.hole+4, c.start+5*c.hole+9
			offsets := []int64{a, a + 1, a + 3, b, b + 1, b + 2 + c.hole}
			packed := offsetsIn(a+5, b+2, b, b+1)
			packed.Batches[0].Packed = recordstest.Pack(records.Zstd, 2, func(i int) records.Record { return records.Record(packed.Batches[0].Records[i]) })
			for _, in := range []topic.Imported{offsetsIn(c.start, a+5, offsets[:3]...), packed, offsetsIn(b+2, end-3, offsets[5]), offsetsIn(end-3, end)} {
				x.Must(w.copyTo(2, in))
			}
			w.wantHoles(c.start, end, c.counted, offsets)
			w.Kill() // so that the end must be read from a gap
			for _, event := range []func(){func() {}, x.Audit, func() { x.Rebuild(false) }} {
				event()
				w = x.start()
				w.wantHoles(c.start, end, c.counted, offsets)
				w.Stop()
			}
			w = x.start()
			sitetest.Must(w.DeleteRecords(t.Context(), orders0, b-2))(t)
			w.wantEarliest(1, b-2)
			w.finishCopy()
			w.Write(orders0Stream, localtier.AckShared, 1, 10)
			w.wantSurvivors(fetchOfAll(1), b-2, end+1, append(offsets, end))
		})
	}
}

func TestPreparedBatchesKeepHoles(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.createCopy(1)
		var offsets []int64
		for i := range int64(3000) {
			offsets = append(offsets, i+i/3+i/1000<<31)
		}
		end := offsets[len(offsets)-1] + 2
		x.Must(w.copyTo(1, offsetsIn(0, end, offsets...)))
		w.wantLatest(end)
		for _, maxBytes := range []int{150_000, 150_300, 150_600} {
			req := fetchOfAll(1)
			req.MaxBytes = maxBytes
			w.wantSurvivors(req, 0, end, offsets)
		}
	})
}

func (w *topicWriter) wantLatest(want int64) {
	w.x.T.Helper()
	if got, _, err := w.ListOffset(w.x.T.Context(), orders0, Latest); got != want || err != nil {
		w.x.T.Fatalf("the end is %d, %v; want %d", got, err, want)
	}
}

func TestUnrecordedHoleInAnImportIsAnError(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, ctx := x.start(), t.Context()
		w.createCopy(1)
		x.Must(w.copyTo(1, offsetsIn(0, 3, 0)))
		end := sitetest.Must(w.Log.Topics().End(ctx, orders0Stream))(t)
		end.Next = 5
		x.Must(topic.SaveEnd(ctx, w.broker.State(), orders0Stream, end))
		w.Log.Topics().Reload(orders0Stream)
		x.Must(w.copyTo(1, offsetsIn(5, 9, 7)))
		for range 2 { // from the disk, and from the bucket
			if first, next := w.fetch(0), w.fetch(1); first.Count != 1 || !Unreadable(next.Err) {
				t.Fatalf("got %+v and %+v", first, next)
			}
			w.Stop()
			w = x.start()
		}
	})
}

func TestImportedRowsAreVisibleOnlyFromTheBucket(t *testing.T) {
	for _, takeover := range []bool{false, true} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.EnableMirror()
			w := x.start()
			c := w.follow(1)
			x.Must(setConfig(t, w.Session, importwire.Config, "copying source"))
			time.Sleep(2 * topicsPoll)
			w.Write("live", localtier.AckShared, 1, 1)
			w.Write("live", localtier.AckMirrored, 1, 1) // stores the mirror's key
			x.PutsFail.Store(true)
			sitetest.Must(w.Log.Topics().Import(t.Context(), orders0Stream, offsetsIn(0, 9, 2, 4)))(t)
			w.Write("live", localtier.AckMirrored, 1, 1) // mirrors the earlier frames too
			if got, ahead := c.next()[0], w.fetch(5); got.Count > 0 || got.End > 0 || ahead.Err != nil {
				t.Fatalf("got %+v and %+v", got, ahead)
			}
			c.next()
			if takeover {
				w.Kill()
				x.PutsFail.Store(false)
				x.start().wantSurvivors(fetchOfAll(1), 0, 9, []int64{2, 4})
				return
			}
			x.PutsFail.Store(false)
			c.req.MaxWait = 20 * time.Second
			if got := c.next()[0]; got.Count != 2 || got.End != 9 {
				t.Fatalf("got %+v", got)
			}
		})
	}
}
