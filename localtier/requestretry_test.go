package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// keyedAppends returns a request as the broker makes it. A stream has one or two rows, by the length of its name.
func keyedAppends(key, payload string, ack Ack, streams ...string) (appends []StreamAppend) {
	for _, stream := range streams {
		producer := Producer{ID: "~k" + key + "/" + stream, Sequence: xxhash.Sum64String(payload) >> 1}
		appends = append(appends, StreamAppend{
			Stream: stream, Rows: slices.Repeat([]segment.Row{{Payload: []byte(payload)}}, 1+len(stream)%2),
			Options: AppendOptions{Ack: ack, Producer: producer, Keyed: true, Request: key, ReportRepeat: true},
		})
	}
	return appends
}

// sentRequest remembers where the rows of a request are.
type sentRequest struct {
	t      *testing.T
	key    string
	ack    Ack
	stored map[string]segment.Pos
}

func newSentRequest(t *testing.T, key string, ack Ack) *sentRequest {
	return &sentRequest{t: t, key: key, ack: ack, stored: map[string]segment.Pos{}}
}

// send requires a repeat at the original position for each stream that the request has had before, and for no other.
func (r *sentRequest) send(w *Writer, streams ...string) {
	r.t.Helper()
	appends := keyedAppends(r.key, "row", r.ack, streams...)
	if len(appends) == 1 {
		a := &appends[0]
		a.Result, a.Err = w.AppendWith(r.t.Context(), a.Stream, a.Rows, a.Options)
	} else {
		w.AppendMany(r.t.Context(), appends)
	}
	for _, a := range appends {
		got := segment.Pos{Epoch: a.Result.Epoch, Seq: a.Result.First}
		want, repeat := r.stored[a.Stream]
		if a.Err != nil || a.Result.Repeated != repeat || repeat && got != want || int(a.Result.Last-a.Result.First)+1 != len(a.Rows) {
			r.t.Fatalf("request %s, stream %s: %+v, %v; stored before: %v at %v", r.key, a.Stream, a.Result, a.Err, repeat, want)
		}
		r.stored[a.Stream] = got
	}
}

// sendInEveryForm retries the whole request, reordered, in part and singly.
func (r *sentRequest) sendInEveryForm(w *Writer, streams []string) {
	r.t.Helper()
	reversed := slices.Clone(streams)
	slices.Reverse(reversed)
	for _, form := range [][]string{streams, reversed, streams[:3], streams[2:], streams[1:2]} {
		r.send(w, form...)
	}
}

func wantRefused(t *testing.T, w *Writer, appends []StreamAppend, want error) {
	t.Helper()
	w.AppendMany(t.Context(), appends)
	for _, a := range appends {
		if !errors.Is(a.Err, want) {
			t.Fatalf("stream %s: %+v, %v; want %v", a.Stream, a.Result, a.Err, want)
		}
	}
}

// shareEntries overflows the recent table, until the writer shares entries.
func shareEntries(t *testing.T, w *Writer) {
	t.Helper()
	for n := 0; !w.shard(0).producers.SharesEntries(); n++ {
		_, err := appendAs(t.Context(), w, fmt.Sprint("filler", n%8), uint64(n/8+1), "filler", "x", AckShared)
		noError(t, err)
	}
}

func TestRequestTakesOneEntryPerShard(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		small, streams := smallWindow(producerwindow.Limits{Native: 40}), names("s", 100)
		w := f.start("a", small)
		shareEntries(f.T, w.Writer)
		var requests []*sentRequest
		for n := 0; w.Status()[0].ProducerWarning == ""; n++ {
			requests = append(requests, newSentRequest(f.T, fmt.Sprint("key", n), AckShared))
			requests[n].send(w.Writer, streams...)
			w.shard(0).carried.producerCount() // applies the last write
		}
		if len(requests) < 35 || len(requests) > 40 {
			f.Fatalf("%d requests fill a window of 40 entries", len(requests))
		}
		for _, dir := range []string{"a", "b", "b"} {
			end := w.Status()[0].NextSeq
			for _, r := range []*sentRequest{requests[0], requests[len(requests)-1]} {
				r.sendInEveryForm(w.Writer, streams)
				wantRefused(f.T, w.Writer, keyedAppends(r.key, "other rows", AckShared, streams...), ErrSequence)
			}
			wantRefused(f.T, w.Writer, keyedAppends("new", "row", AckShared, streams...), ErrBackpressure)
			f.wantRows(w, end-1)
			w.kill()
			w = f.start(dir, small)
		}
	})
}

func TestRetryStoresOnlyWhatItsRequestLacks(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		small, streams := smallWindow(producerwindow.Limits{}), names("s", 20)
		w := f.start("a", small)
		shareEntries(f.T, w.Writer)
		r := newSentRequest(f.T, "key", AckLocal)
		r.send(w.Writer, streams[:5]...) // as after a crash between two batches
		f.write(w, AckLocal, streams...)
		r.send(w.Writer, streams[:10]...)
		r.send(w.Writer, streams[12])
		r.sendInEveryForm(w.Writer, streams)
		w.kill()
		r.sendInEveryForm(f.start("a", small).Writer, streams)
	})
}

func TestConcurrentAttemptsOfARequestAreStoredOnce(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		streams := names("s", 10)
		w := f.start("a", smallWindow(producerwindow.Limits{}))
		shareEntries(f.T, w.Writer)
		want := w.Status()[0].NextSeq - 1
		for n := range 30 {
			var attempts sync.WaitGroup
			for _, part := range [][]string{streams, streams, streams[3:], streams[:6], streams[4:5]} {
				attempts.Go(func() {
					appends := keyedAppends(fmt.Sprint(n), "row", AckShared, part...)
					w.AppendMany(f.Context(), appends)
					for _, a := range appends {
						if a.Err != nil {
							f.Errorf("stream %s: %v", a.Stream, a.Err)
						}
					}
				})
			}
			attempts.Wait()
			for _, a := range keyedAppends("", "", AckShared, streams...) {
				want += segment.Seq(len(a.Rows))
			}
		}
		f.wantRows(w, want)
	})
}

func TestRequestSharesAnEntryOnceTheRecentTableIsFull(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		streams := names("s", 10)
		w := f.start("a", smallWindow(producerwindow.Limits{}))
		shares := func(key string) bool {
			_, known, _ := w.shard(0).carried.producer(namespace.Request("", key))
			return known
		}
		before, after := newSentRequest(f.T, "before", AckShared), newSentRequest(f.T, "after", AckShared)
		before.send(w.Writer, streams[:2]...)
		if shares("before") {
			f.Error("a request shares an entry although the table has space")
		}
		shareEntries(f.T, w.Writer)
		after.send(w.Writer, streams...)
		if !shares("after") {
			f.Error("a request takes an entry per stream although the table is full")
		}
		before.sendInEveryForm(w.Writer, streams)
	})
}

func TestRequestSurvivesReshardsAndDeletes(t *testing.T) {
	t.Parallel()
	w, streams := newWorld(t, 1), names("s", 20)
	w.window.Recent = 4
	small := smallWindow(producerwindow.Limits{Time: 24 * time.Hour})
	wr := w.open("a", small)
	shareEntries(t, wr)
	whole, partial := newSentRequest(t, "whole", AckShared), newSentRequest(t, "partial", AckShared)
	whole.send(wr, streams...)
	for round, shards := range []uint32{3, 2, 1} {
		partial.send(wr, streams[:5*(round+1)]...)
		for n := range 12 { // these push both out of the recent tables
			newSentRequest(t, fmt.Sprint(round, "-", n), AckShared).send(wr, streams...)
		}
		w.mustClose(wr)
		w.reshard(shards)
		wr = w.open("b", small)
		whole.sendInEveryForm(wr, streams)
	}
	defer w.mustClose(wr)
	partial.sendInEveryForm(wr, streams)

	// An identical retry needs no rows. Any other is refused, because it must not bring the rows back.
	w.mustAppend(wr, streams[0], AckShared, "later")
	_, err := w.cat.DeleteStream(t.Context(), streams[0])
	noError(t, err)
	whole.send(wr, streams...)
	whole.send(wr, streams[1:]...)
	wantRefused(t, wr, keyedAppends("whole", "row", AckShared, streams[0]), ErrRetryUnverifiable)
}

func TestSalvageAndRetryOfARequestStoreItOnce(t *testing.T) {
	t.Parallel()
	streams := []string{"s0", "s1", "s2"}
	for _, when := range []string{"before", "during", "after"} {
		for _, singly := range []bool{false, true} {
			t.Run(fmt.Sprint(when, " singly=", singly), func(t *testing.T) {
				withFleet(t, 1, func(f *fleet) {
					a := f.start("a", smallWindow(producerwindow.Limits{}))
					shareEntries(f.T, a.Writer)
					published := a.Status()[0].NextSeq - 1
					newSentRequest(f.T, "key", AckLocal).send(a.Writer, streams...)
					a.kill()
					time.Sleep(fleetLease)
					b := f.start("b", smallWindow(producerwindow.Limits{}))
					time.Sleep(5 * time.Second) // it restores its window
					retry := sync.OnceFunc(func() {
						size := len(streams)
						if singly {
							size = 1
						}
						for appends := range slices.Chunk(keyedAppends("key", "row", AckLocal, streams...), size) {
							wantRefused(f.T, b.Writer, appends, nil)
						}
					})
					if when == "before" {
						retry()
					}
					f.salvage(f.start("a"), b, SalvageOptions{Send: func(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (Result, error) {
						if when == "during" {
							retry()
						}
						return b.AppendWith(ctx, stream, rows, o)
					}})
					retry()
					f.wantRows(b, published+segment.Seq(len(streams)))
				})
			})
		}
	}
}

func TestProducerCannotTakeARequestsName(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		if _, err := appendAs(f.Context(), f.start("a").Writer, namespace.Request("", "key"), 1, "s", "x", AckLocal); !errors.Is(err, ErrInvalid) {
			f.Errorf("got %v", err)
		}
	})
}

func TestRetryOfARequestBringsNoErasedRowBack(t *testing.T) {
	t.Parallel()
	w, streams := newWorld(t, 1), names("s", 20)
	w.window.Recent = 4
	small := smallWindow(producerwindow.Limits{Time: 24 * time.Hour})
	wr := w.open("a", small)
	shareEntries(t, wr)
	request := newSentRequest(t, "whole", AckShared)
	request.send(wr, streams...)
	w.mustClose(wr)
	set, err := w.options("a").Classes.Set(string(segment.ClassStandard))
	noError(t, err)
	oneRow, twoRows := streams[1], streams[15]
	isFirst := func(r *segment.Row) bool {
		return r.Seq == request.stored[oneRow].Seq || r.Seq == request.stored[twoRows].Seq
	}
	(&tiertest.Tier{T: t, Catalog: w.cat, Store: set[0]}).Clean(tiertest.Cleaning{Streams: []string{oneRow, twoRows}, Dead: isFirst})
	wr = w.open("b", small)
	defer w.mustClose(wr)
	wantRefused(t, wr, keyedAppends("whole", "row", AckShared, oneRow, twoRows), ErrRetryUnverifiable)
}
