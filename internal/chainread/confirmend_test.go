package chainread_test

import (
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// withStoredRows publishes "a", and then cuts the owner off from the catalog and appends each payload in a slot of its own.
func withStoredRows(t *testing.T, payloads []string, test func(*testing.T, *deployment)) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		x.Cat = memory.Separate(x.Cat)
		d := deploy(x, localtier.AckMirrored)
		d.publish("a")
		d.writer.NoCatalog.Store(len(payloads) > 0)
		defer d.writer.NoCatalog.Store(false)
		for _, payload := range payloads {
			d.append(payload)
		}
		test(t, d)
	})
}

func listStreams(q broker.StreamQuery) func(context.Context, *broker.Session) rows {
	return func(ctx context.Context, s *broker.Session) rows {
		return func(yield func(broker.Row, error) bool) {
			if _, err := s.Streams(ctx, q, func(*broker.Stream) error { return nil }); err != nil {
				yield(broker.Row{}, err)
			}
		}
	}
}

func finiteReads() map[string]func(context.Context, *broker.Session) rows {
	reads := map[string]func(context.Context, *broker.Session) rows{
		"published stream": readStream(broker.Range{Published: true}),
		"published tail":   readStream(broker.Range{Published: true, FromEnd: true, Tail: 3}),
		"published prefix": readPrefix(broker.PrefixRead{Prefix: prefix, Published: true}),
	}
	for name, kind := range kinds {
		if !kind.waits && !kind.forwarded && !kind.searches {
			reads[name] = kind.read
		}
	}
	return reads
}

func TestNoFiniteReadEndsBeforeStoredRows(t *testing.T) {
	for _, payloads := range [][]string{{"b c"}, {"b", "c"}} {
		withStoredRows(t, payloads, func(t *testing.T, d *deployment) {
			reader, reads := d.command(&httpapi.Remote{Transport: refused{}}), finiteReads()
			reads["listing"], reads["published listing"] = listStreams(broker.StreamQuery{}), listStreams(broker.StreamQuery{Published: true})
			var reading sync.WaitGroup
			for name, read := range reads {
				reading.Go(func() {
					if got, err := collect(t, reader, read); !errors.Is(err, catalog.ErrUnavailable) || errors.Is(err, catalog.ErrRolledBack) {
						t.Errorf("%s: got %q and %v, want a retriable error", name, got, err)
					}
				})
			}
			reading.Wait()
		})
	}
}

func TestFiniteReadsWaitForStoredRows(t *testing.T) {
	withStoredRows(t, []string{"b", "c"}, func(t *testing.T, d *deployment) {
		reader := d.command(nil)
		var reading sync.WaitGroup
		for name, read := range finiteReads() {
			reading.Go(func() {
				if got, err := collect(t, reader, read); got != "a b c" || err != nil {
					t.Errorf("%s: got %q and %v", name, got, err)
				}
			})
		}
		time.Sleep(time.Second)
		d.writer.NoCatalog.Store(false)
		reading.Wait()
	})
}

func TestProgramsThatUseColdloadGetStoredRows(t *testing.T) {
	withStoredRows(t, []string{"b", "c"}, func(t *testing.T, d *deployment) {
		reader := sitetest.Must(coldload.New(d.Cat, d.Classes, coldload.Config{}))(t)
		expect := func(last segment.Pos, want int, wantErr error) {
			t.Helper()
			if n, err := countRows(reader.Rows(t.Context(), stream, segment.Pos{}, last)); n != want || !errors.Is(err, wantErr) {
				t.Errorf("a read to %v got %d rows and %v, want %d and %v", last, n, err, want, wantErr)
			}
			if n, err := countRows(reader.ScanWithin(t.Context(), segment.Chain{Epoch: 1}, 0, coldload.Bounds{To: last})); n != want || !errors.Is(err, wantErr) {
				t.Errorf("a scan to %v got %d rows and %v, want %d and %v", last, n, err, want, wantErr)
			}
		}
		expect(segment.Pos{Epoch: 1, Seq: 1}, 1, nil)
		expect(segment.Pos{}, 0, catalog.ErrUnavailable)
		time.AfterFunc(time.Second, func() { d.writer.NoCatalog.Store(false) })
		expect(segment.Pos{}, 3, nil)
	})
}

func TestColdloadFailsIfItCannotProbe(t *testing.T) {
	withStoredRows(t, nil, func(t *testing.T, d *deployment) {
		d.append("b")
		reader, mirrored := sitetest.Must(coldload.New(d.Cat, d.Classes, coldload.Config{}))(t), segment.Pos{Epoch: 1, Seq: 2}
		if n, err := countRows(reader.Rows(t.Context(), stream, mirrored, segment.Pos{})); n != 1 || err != nil { // it loads the mirror's key
			t.Fatalf("got %d rows and %v", n, err)
		}
		d.GetDelay.Store(int64(time.Hour))
		defer d.GetDelay.Store(0)
		if n, err := countRows(reader.Rows(t.Context(), stream, mirrored, segment.Pos{})); !errors.Is(err, objstore.ErrUnavailable) {
			t.Errorf("got %d rows and %v, want the bucket's error", n, err)
		}
		if _, err := countRows(reader.RowsWithin(t.Context(), stream, mirrored, coldload.Bounds{PublishedOnly: true})); err != nil {
			t.Errorf("published only: %v", err)
		}
	})
}

func countRows[R any](rows iter.Seq2[R, error]) (n int, _ error) {
	for _, err := range rows {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func TestStoredRowsDelayNoReadThatEndsBeforeThem(t *testing.T) {
	withStoredRows(t, []string{"b", "c"}, func(t *testing.T, d *deployment) {
		if got, err := collect(t, d.command(nil), readStream(broker.Range{To: segment.Pos{Epoch: 1, Seq: 1}})); got != "a" || err != nil {
			t.Errorf("got %q and %v", got, err)
		}
	})
}

func TestOnlyAPublishedReadDoesWithoutTheProbe(t *testing.T) {
	withStoredRows(t, nil, func(t *testing.T, d *deployment) {
		d.append("b")
		reader, mirrored := d.command(nil), broker.Range{From: segment.Pos{Epoch: 1, Seq: 2}}
		if got, err := collect(t, reader, readStream(mirrored)); got != "b" || err != nil { // it loads the mirror's key
			t.Fatalf("got %q and %v", got, err)
		}
		d.GetDelay.Store(int64(time.Hour))
		defer d.GetDelay.Store(0)
		if got, err := collect(t, reader, readStream(mirrored)); !errors.Is(err, objstore.ErrUnavailable) {
			t.Errorf("got %q and %v, want the bucket's error", got, err)
		}
		mirrored.Published = true
		if got, err := collect(t, reader, readStream(mirrored)); got != "b" || err != nil {
			t.Errorf("published: got %q and %v", got, err)
		}
	})
}

func TestConfirmingAnEndCostsOneGet(t *testing.T) {
	withStoredRows(t, nil, func(t *testing.T, d *deployment) {
		reader := d.command(nil)
		gets := func(b *broker.Broker) int64 {
			before := d.Gets.Load()
			if origin := b.As(broker.Caller{}).Origin(d.Counted(), stream); !origin.Complete() {
				t.Errorf("got the origin %+v", origin)
			}
			return d.Gets.Load() - before
		}
		if elsewhere, again, atOwner := gets(reader), gets(reader), gets(d.owner); elsewhere != 1 || again != 1 || atOwner != 0 {
			t.Errorf("got %d GETs, then %d, and %d at the owner, want 1, 1 and 0", elsewhere, again, atOwner)
		}
		d.GetDelay.Store(int64(50 * time.Millisecond))
		before := d.Gets.Load()
		var reading sync.WaitGroup
		for range 100 {
			reading.Go(func() { gets(reader) })
		}
		if reading.Wait(); d.Gets.Load()-before > 2 {
			t.Errorf("100 concurrent reads made %d GETs, want them to share two", d.Gets.Load()-before)
		}
		d.writer.Stop()
		if n := gets(reader); n != 0 {
			t.Errorf("got %d GETs after a clean stop", n)
		}
	})
}

func TestAFollowMakesNoProbe(t *testing.T) {
	withStoredRows(t, nil, func(t *testing.T, d *deployment) {
		ctx, cancel := context.WithTimeout(d.Counted(), time.Minute)
		defer cancel()
		for row, err := range d.command(nil).As(broker.Caller{}).FollowRows(ctx, stream, broker.Range{From: segment.Pos{Epoch: 1, Seq: 2}}, func(broker.Start) {}) {
			if ctx.Err() == nil {
				t.Errorf("got %+v and %v", row, err)
			}
		}
		if n := d.Gets.Load(); n != 0 {
			t.Errorf("an idle follow made %d GETs", n)
		}
	})
}

func TestEveryFollowOutlastsAShortOutageAndReportsALongOne(t *testing.T) {
	for name, kind := range kinds {
		if !kind.waits {
			continue
		}
		for outage, fails := range map[time.Duration]bool{20 * time.Second: false, 2 * time.Minute: true} {
			withStoredRows(t, nil, func(t *testing.T, d *deployment) {
				var down atomic.Bool
				reader := sitetest.Must(broker.New(d.Node(&down), broker.RoleCommand, broker.Options{Stopping: t.Context().Done()}))(t)
				d.Must(reader.Refresh(t.Context()))
				var database sync.WaitGroup
				defer database.Wait()
				database.Go(func() {
					time.Sleep(time.Second)
					down.Store(true)
					time.Sleep(outage)
					down.Store(false)
					time.Sleep(time.Minute)
					down.Store(true) // the time of the first outage does not count towards this one
					time.Sleep(20 * time.Second)
					down.Store(false)
					d.publish("b")
				})
				for row, err := range kind.read(t.Context(), reader.As(broker.Caller{})) {
					if err == nil && string(row.Payload) == "a" {
						continue
					}
					if errors.Is(err, catalog.ErrUnavailable) != fails || !fails && string(row.Payload) != "b" {
						t.Errorf("%s, in an outage of %v: got %q and %v", name, outage, row.Payload, err)
					}
					break
				}
			})
		}
	}
}
