package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

// bulkLoad sends numbered rows to a site's writer with MultiAppender.Send.
type bulkLoad struct {
	*site
	to       *sdk.MultiAppender
	streams  int
	sent     int // rows per stream
	acked    []sdk.Appended
	confirms atomic.Int64
}

func newBulkLoad(t *testing.T, streams int, ack sdk.Ack) *bulkLoad {
	l := &bulkLoad{site: newSite(t, 2), streams: streams}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/confirm") {
			l.confirms.Add(1)
		}
		l.serveWriter(w, r)
	}))
	t.Cleanup(front.Close)
	c, err := sdk.New(sdk.Config{URL: front.URL, HTTP: front.Client(), Patience: -1})
	l.must(err)
	l.to = c.NewMultiAppender(sdk.AppendOptions{Ack: ack})
	return l
}

func (l *bulkLoad) nextRows() map[string][]segment.Row {
	rows := map[string][]segment.Row{}
	for i := range l.streams {
		rows[fmt.Sprint("s", i)] = []segment.Row{{Payload: fmt.Append(nil, l.sent)}}
	}
	l.sent++
	return rows
}

func (l *bulkLoad) keep(acked []sdk.Appended, err error) {
	l.t.Helper()
	l.must(err)
	l.acked = append(l.acked, acked...)
}

func (l *bulkLoad) send(calls int) {
	l.t.Helper()
	for range calls {
		l.keep(l.to.Send(l.t.Context(), l.nextRows()))
	}
}

// checkBucket requires each acknowledged row in the bucket: once, in order, and at its returned position.
func (l *bulkLoad) checkBucket() {
	l.t.Helper()
	returned := map[string][]string{}
	for _, a := range l.acked {
		returned[a.Stream] = append(returned[a.Stream], fmt.Sprint(len(returned[a.Stream]), " at ", a.Epoch, a.First))
	}
	for i := range l.streams {
		stream := fmt.Sprint("s", i)
		var stored []string
		for row, err := range l.reader.Rows(l.t.Context(), stream, segment.Pos{}, segment.Pos{}) {
			l.must(err)
			stored = append(stored, fmt.Sprint(string(row.Payload), " at ", row.Epoch, row.Seq))
		}
		if len(stored) != l.sent || !slices.Equal(stored, returned[stream]) {
			l.t.Fatalf("%s: sent %d rows; the bucket has %q, and the client returned %q", stream, l.sent, stored, returned[stream])
		}
	}
}

func TestSendStoresRowsOnceAndInOrder(t *testing.T) {
	t.Parallel()
	events := map[string]func(*bulkLoad){
		"nothing":              func(*bulkLoad) {},
		"takeover":             func(l *bulkLoad) { l.takeover(false) },
		"takeover after flush": func(l *bulkLoad) { l.takeover(true) },
		"some rows survive":    func(l *bulkLoad) { l.flush(); l.send(2); l.takeover(false) },
		"positions are reused": func(l *bulkLoad) {
			l.takeover(false)
			for i := range 40 {
				l.append(fmt.Sprint("other", i), "a", "b", "c")
			}
		},
		"reshard":              func(l *bulkLoad) { l.reshard(3) },
		"takeover and reshard": func(l *bulkLoad) { l.takeover(false); l.reshard(3) },
	}
	for name, event := range events {
		for _, c := range []struct{ streams, callsAfter int }{{1, 0}, {1, 3}, {8, 0}, {8, 3}} {
			t.Run(fmt.Sprint(name, c), func(t *testing.T) {
				t.Parallel()
				l := newBulkLoad(t, c.streams, sdk.AckShared)
				if l.send(3); len(l.acked) > 0 {
					t.Fatalf("%d appends were returned before their upload", len(l.acked))
				}
				event(l)
				l.send(c.callsAfter)
				l.keep(l.to.Wait(t.Context()))
				l.checkBucket()
			})
		}
	}
}

func TestSendRequestCounts(t *testing.T) {
	t.Parallel()
	for ack, want := range map[sdk.Ack]int64{sdk.AckLocal: 0, sdk.AckShared: 2, sdk.AckMirrored: 2} {
		l := newBulkLoad(t, 8, ack)
		l.send(20)
		l.keep(l.to.Wait(t.Context()))
		if got := l.confirms.Load(); got != want || len(l.acked) != 8*20 {
			t.Errorf("%s: %d confirmations of %d appends, want %d", ack, got, len(l.acked), want)
		}
	}
}

func TestALargeAppendCallWaitsOnce(t *testing.T) {
	t.Parallel()
	l := newBulkLoad(t, 2500, sdk.AckShared)
	l.keep(l.to.Append(t.Context(), l.nextRows()))
	if got := l.confirms.Load(); got != 2 || !slices.IsSortedFunc(l.acked, func(a, b sdk.Appended) int { return strings.Compare(a.Stream, b.Stream) }) {
		t.Errorf("%d confirmations, want one per shard and results in order", got)
	}
	l.checkBucket()
}

func TestSendBoundsItsUnacknowledgedRows(t *testing.T) {
	if testing.Short() {
		t.Skip("uses large inputs")
	}
	t.Parallel()
	const calls, callMiB, mostMiB = 24, 8, 144
	l := newBulkLoad(t, 1, sdk.AckShared)
	rows := map[string][]segment.Row{"s": {{Payload: make([]byte, callMiB<<20)}}}
	for sent := 1; sent <= calls; sent++ {
		if l.keep(l.to.Send(t.Context(), rows)); (sent-len(l.acked))*callMiB > mostMiB {
			t.Fatalf("%d of %d calls are acknowledged", len(l.acked), sent)
		}
	}
	if l.keep(l.to.Wait(t.Context())); len(l.acked) != calls || l.confirms.Load() != calls*callMiB/48 {
		t.Errorf("%d appends were acknowledged by %d confirmations", len(l.acked), l.confirms.Load())
	}
}

func TestAFailedSendReportsWhatIsStored(t *testing.T) {
	t.Parallel()
	l := newBulkLoad(t, 8, sdk.AckShared)
	l.send(3)
	acked, err := l.to.Send(t.Context(), map[string][]segment.Row{"s0": {{Payload: make([]byte, segment.MaxFrameBytes)}}})
	if !errors.Is(err, sdk.ErrTooLarge) || errors.Is(err, sdk.ErrUnknown) {
		t.Errorf("a refused append: %v", err)
	}
	l.acked = acked
	l.checkBucket()

	l.send(1)
	l.must(l.writer.Close(t.Context()))
	l.routes.Store(new(http.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))))
	if acked, err := l.to.Wait(t.Context()); len(acked) > 0 || !errors.Is(err, sdk.ErrUnknown) {
		t.Errorf("without a confirmation, %d appends were returned: %v", len(acked), err)
	}
}

func TestConfirmRefusesBadInput(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("s", "row")
	for _, target := range []string{
		"confirm", "confirm?token=1", "confirm?token=e1.t1.2", "confirm?token=e9.t1.1", "confirm?token=e1.t1.1&ack=soon",
		"rows?confirm=later", "rows?confirm=now&producer=p&sequence=1", "rows?confirm=later&producer=p&sequence=1&if_last=none",
	} {
		if _, p := ask(t, s, true, "POST", "/v1/streams/s/"+target, "row"); p.Code != "invalid-request" {
			t.Errorf("%s: %+v", target, p)
		}
	}
}

func TestPendingAppendsAreForwarded(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	name, stream := nameOnShard("s", 1)
	a.expect("POST "+stream+"/rows?ack=shared&confirm=later&producer=p&sequence=1", "one", http.StatusOK, `"pending":true`)
	a.expect("POST /v1/rows?ack=shared&confirm=later", fmt.Sprintf(`{"stream":%q,"rows":1,"producer":"p","sequence":2}`+"\ntwo\n", name), http.StatusOK, `"pending":true`)
	before := b.writer.Status()[0]
	a.expect(fmt.Sprintf("POST %s/confirm?ack=shared&token=e1.t%d.2", stream, before.Term), "", http.StatusOK, `"through":2`)
	if after := b.writer.Status()[0]; before.Unabsorbed != 2 || after.Unabsorbed != 0 {
		t.Errorf("%d rows were unpublished before the confirmation, and %d after it", before.Unabsorbed, after.Unabsorbed)
	}
}
