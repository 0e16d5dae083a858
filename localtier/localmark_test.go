package localtier

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func static(o *Options)   { o.Auto = false }
func stealing(o *Options) { o.Auto, o.Steal = false, true }

// expectStranded compares the reported failovers, each written as WRITER@POSITION.
func (f *fleet) expectStranded(want string) {
	f.Helper()
	failovers, err := stranded.List(f.Context(), f.cat)
	noError(f.T, err)
	var got []string
	for _, x := range failovers {
		got = append(got, fmt.Sprintf("%s@%s", x.Name(), x.LastSafePos()))
	}
	if strings.Join(got, " ") != want {
		f.Fatalf("reported %q, want %q", got, want)
	}
}

func (f *fleet) events(kind string) (details []string) {
	f.Helper()
	rows, err := f.cat.AuditRows(f.Context(), 0, 0)
	noError(f.T, err)
	for _, r := range rows {
		if r.Kind == kind {
			details = append(details, r.Detail)
		}
	}
	return details
}

func TestAutoFailoverReportsStrandedRows(t *testing.T) {
	t.Parallel()
	withStandby(t, "local rows, until they are salvaged", AckShared, func(f *fleet, a, b *fleetWriter) {
		noError(f.T, a.put(AckLocal))
		a.kill()
		f.after(fleetLease, "[1]", b)
		f.expectStranded("a@1.1")
		if reports, moves := f.events(stranded.EventKind), f.events("takeover"); len(reports) != 1 || len(moves) != 1 || !strings.Contains(moves[0], "from a (") {
			f.Errorf("events: %q and %q", reports, moves)
		}
		a = f.start("a")
		f.expectRows(1, 1, a, b)
		f.expectStranded("a@1.1")
		f.salvage(a, b, SalvageOptions{DryRun: true})
		f.expectStranded("a@1.1")
		f.salvage(a, b, SalvageOptions{})
		f.expectStranded("")
	})
	withStandby(t, "the disk returns with no rows", AckLocal, func(f *fleet, a, b *fleetWriter) {
		noError(f.T, a.Flush(f.Context()))
		a.kill()
		f.after(fleetLease, "[1]", b)
		f.expectStranded("a@1.1")
		f.expectRows(1, 0, f.start("a"), b)
		f.expectStranded("")
	})
	withStandby(t, "local rows after an idle lease", AckLocal, func(f *fleet, a, b *fleetWriter) {
		time.Sleep(fleetLease + 5*time.Second)
		noError(f.T, a.put(AckLocal))
		a.kill()
		f.after(fleetLease+5*time.Second, "[1]", b)
		f.expectStranded("a@1.1")
	})
	for name, c := range map[string]struct {
		ack  Ack
		stop func(*fleet, *fleetWriter)
	}{
		"shared rows only":  {AckShared, func(_ *fleet, a *fleetWriter) { a.kill() }},
		"clean handover":    {AckLocal, func(f *fleet, a *fleetWriter) { noError(f.T, a.Close(f.Context())) }},
		"idle for a lease":  {AckLocal, func(_ *fleet, a *fleetWriter) { time.Sleep(fleetLease + 5*time.Second); a.kill() }},
		"restarted in time": {AckLocal, func(f *fleet, a *fleetWriter) { a.kill(); noError(f.T, f.start("a").Close(f.Context())) }},
	} {
		withStandby(t, name, c.ack, func(f *fleet, a, b *fleetWriter) {
			c.stop(f, a)
			f.after(fleetLease, "[1]", b)
			f.expectStranded("")
		})
	}
}

func TestStaticTakeoverReportsStrandedRows(t *testing.T) {
	t.Parallel()
	takeOver := func(f *fleet) { f.start("b", stealing) }
	for name, c := range map[string]struct {
		before func(*fleet, *fleetWriter)
		take   func(*fleet)
		want   string
	}{
		"shared rows only": {func(*fleet, *fleetWriter) {}, takeOver, ""},
		"local rows":       {func(f *fleet, a *fleetWriter) { noError(f.T, a.put(AckLocal)) }, takeOver, "a@1.1"},
		"clean stop": {func(f *fleet, a *fleetWriter) {
			noError(f.T, a.put(AckLocal))
			noError(f.T, a.Close(f.Context()))
		}, takeOver, ""},
		"first local row during a catalog outage": {func(f *fleet, a *fleetWriter) {
			a.noCatalog.Store(true)
			a.noBucket.Store(true)
			noError(f.T, a.put(AckLocal))
			a.noCatalog.Store(false)
			time.Sleep(fleetLease / 2)
		}, takeOver, "a@1.1"},
		"chain closed": {func(f *fleet, a *fleetWriter) { noError(f.T, a.put(AckLocal)) }, func(f *fleet) {
			classes := objstore.Classes{string(segment.ClassStandard): {newStore(f.T, f.mem)}}
			_, err := CloseChain(f.Context(), Options{Catalog: f.cat, Classes: classes, Topology: f.top, Steal: true}, 0)
			noError(f.T, err)
		}, "a@1.1"},
		"the first new owner fails before it reports": {func(f *fleet, a *fleetWriter) { noError(f.T, a.put(AckLocal)) }, func(f *fleet) {
			failing := verbs.Around(f.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == "Audit" {
					return catalog.ErrUnavailable
				}
				return do(ctx)
			})
			classes := objstore.Classes{string(segment.ClassStandard): {newStore(f.T, f.mem)}}
			if _, err := Open(f.Context(), Options{Dir: f.TempDir(), Catalog: failing, Classes: classes, Topology: f.top, Steal: true}); err == nil {
				f.Fatal("the takeover succeeded without its report")
			}
			takeOver(f)
		}, "a@1.1"},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(f *fleet) {
				a := f.start("a", static)
				noError(f.T, a.put(AckShared))
				c.before(f, a)
				a.kill()
				c.take(f)
				f.expectStranded(c.want)
			})
		})
	}
}

func TestDiskReportsRowsThatTheCatalogNeverKnewOf(t *testing.T) {
	t.Parallel()
	takeOver := func(f *fleet) { f.start("b", stealing) }
	for name, c := range map[string]struct {
		ack   Ack
		after func(*fleet)
		want  string
	}{
		"quarantined": {AckLocal, func(f *fleet) {
			takeOver(f)
			f.expectStranded("")
			f.start("a")
		}, "a@1.1"},
		"restarted before the takeover": {AckLocal, func(f *fleet) {
			noSlots := faultstore.Wrap(f.mem, func(c faultstore.Call) faultstore.Fault {
				if c.Op == objstore.OpPut && strings.HasPrefix(c.Key, "seg/") {
					return faultstore.Fault{Kind: faultstore.NotApplied}
				}
				return faultstore.Fault{}
			})
			f.start("a", static, func(o *Options) {
				o.Classes = objstore.Classes{string(segment.ClassStandard): {newStore(f.T, noSlots)}}
			}).kill()
			takeOver(f)
		}, "a@1.1"},
		"published after a restart": {AckLocal, func(f *fleet) {
			noError(f.T, f.start("a", static).Close(f.Context()))
			takeOver(f)
			f.start("a")
		}, ""},
		"never acknowledged": {AckShared, func(f *fleet) {
			takeOver(f)
			f.start("a")
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(f *fleet) {
				a := f.start("a", static)
				noError(f.T, a.put(AckShared))
				a.noCatalog.Store(true)
				a.noBucket.Store(true)
				ctx, cancel := context.WithTimeout(f.Context(), fleetLease/4)
				defer cancel()
				if _, err := a.Append(ctx, "s", []segment.Row{{Payload: []byte("row")}}, c.ack); (err == nil) != (c.ack == AckLocal) {
					f.Fatalf("append with ack=%s: %v", c.ack, err)
				}
				a.kill()
				c.after(f)
				f.expectStranded(c.want)
			})
		})
	}
}
