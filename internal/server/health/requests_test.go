package health

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

func TestRequestsOfAnotherProcessArePricedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cat := memory.New(memory.Options{Clock: time.Now})
		store, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
		if err != nil {
			t.Fatal(err)
		}
		request := func() { _, _ = store.Head(t.Context(), "missing") } // failures are billed too
		meter := NewRequestMeter(func() []*objstore.Store { return []*objstore.Store{store} },
			func() Requester { return Requester{Role: AuditorRequests, Name: "a", Auditors: 1} })
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = meter.Report(ctx, cat, slog.New(slog.DiscardHandler)) }()
		for range 1000 { // a burst at the start
			request()
		}
		time.Sleep(time.Second / 2)
		for range 600 {
			request()
			time.Sleep(time.Second)
		}
		r, err := ReadRequests(t.Context(), cat, nil)
		const dollars = 2.592 * 0.4 // a month has 2.592 million seconds
		if err != nil || math.Abs(r.Dollars-dollars) > 1e-6 || slices.Contains(r.Missing, "auditors") {
			t.Errorf("one HEAD per second: %+v, %v", r, err)
		}
		time.Sleep(24 * time.Hour)
		if p := meter.Measure(); p.PerSecond != (RequestRates{}) || p.Seconds > 3700 || len(meter.samples) > 130 {
			t.Errorf("after an idle day: %+v, with %d samples", p, len(meter.samples))
		}
		stop()
		time.Sleep(requestReportLife + time.Second)
		if r, err = ReadRequests(t.Context(), cat, nil); err != nil || len(r.Processes) > 0 || !slices.Contains(r.Missing, "auditors") {
			t.Errorf("after the auditor has stopped: %+v, %v", r, err)
		}
	})
}

func TestRequestsCountEachRunningProcessOnce(t *testing.T) {
	report := func(role RequesterRole, name string, auditors int) requestReport {
		return requestReport{ProcessRequests: ProcessRequests{Requester: Requester{role, name, auditors}, PerSecond: RequestRates{Put: 1, Delete: 9}}}
	}
	for want, reports := range map[string][]requestReport{
		"$25.92 without the writer at w1, readers":             {report(AuditorRequests, "new", 1), report(WriterRequests, "w0", 0), report(WriterRequests, "stopped", 0), report(AuditorRequests, "old", 1)},
		"$12.96 without the writer at w0, 2 auditors, readers": {report(WriterRequests, "w1", 3)},
	} {
		r := sumRequests(reports, []string{"", "w0", "w1"})
		if got := fmt.Sprintf("$%.2f without %s", r.Dollars, strings.Join(r.Missing, ", ")); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
