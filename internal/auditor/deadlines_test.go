package auditor_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

// erasure is a tier with three slots, each holding rows of the streams "gone" and "kept".
// Payloads are random, so they are stored verbatim and can be searched for.
type erasure struct {
	*audittest.Tier
	written [][]byte
}

func newErasure(x *audittest.Tier, rowBytes int) *erasure {
	for range 3 {
		x.Slot(audittest.Write{Stream: "gone", Rows: 2, Size: rowBytes}, audittest.Write{Stream: "kept", Rows: 2, Size: 256})
	}
	e := &erasure{Tier: x}
	e.written = e.scan()
	return e
}

func (e *erasure) scan() (payloads [][]byte) {
	r, err := coldload.New(e.DB, e.Classes, coldload.Config{Clock: e.Clock.Now})
	e.Must(err)
	for row, err := range r.Scan(e.Ctx(), e.Chain, 0) {
		e.Must(err)
		payloads = append(payloads, bytes.Clone(row.Payload))
	}
	return payloads
}

// holders returns the objects that contain a payload which is no longer readable.
func (e *erasure) holders() (keys []string) {
	live := bytes.Join(e.scan(), nil)
	for _, key := range e.Keys() {
		body, _, err := e.Store.ReadSuffix(e.Ctx(), key, 1<<20)
		e.Must(err)
		if slices.ContainsFunc(e.written, func(p []byte) bool { return !bytes.Contains(live, p) && bytes.Contains(body, p[8:40]) }) {
			keys = append(keys, key)
		}
	}
	return keys
}

// audit runs a new auditor now and after each of the next three read graces.
func (e *erasure) audit(cfg auditor.Config) (sum auditor.Summary) {
	e.T.Helper()
	for i := range 4 {
		if i > 0 {
			e.Clock.Advance(audittest.ReadGrace)
		}
		var err error
		sum, err = e.Auditor("a", cfg).Once(e.Ctx(), auditor.OnceOptions{})
		e.Must(err)
	}
	return sum
}

func (e *erasure) remove() {
	_, err := e.DB.DeleteStream(e.Ctx(), "gone")
	e.Must(err)
}

func (e *erasure) trim(seq segment.Seq) {
	_, err := e.DB.TrimStream(e.Ctx(), "gone", segment.Pos{Epoch: 1, Seq: seq})
	e.Must(err)
}

func (e *erasure) purge(stream string) {
	s, err := e.DB.Stream(e.Ctx(), stream)
	e.Must(err)
	e.Must(e.DB.Arm(e.Ctx(), catalog.DutyPurge, catalog.StreamID(s.ID), "", 0))
}

// dropRecords leaves the catalog as a release without deadlines would have.
func (e *erasure) dropRecords() {
	for _, m := range e.Markers(catalog.DutyDeadBytes) {
		e.Must(e.DB.Resolve(e.Ctx(), m.MarkerRef))
	}
}

func TestDeletedRowsLeaveTheBucket(t *testing.T) {
	trimOne := func(e *erasure) { e.trim(2) }
	places := []struct {
		name            string
		open            func(testing.TB, memstore.Options) *audittest.Tier
		rowBytes        int
		stalled, unripe bool
		expiry          bool
		delete          func(*erasure)
	}{
		{name: "pack", open: audittest.NewOnSQLite, rowBytes: 256, delete: (*erasure).remove},
		{name: "chunk of a pack", open: audittest.New, rowBytes: 256, delete: trimOne},
		{name: "chunk of a stream object", open: audittest.New, rowBytes: 2048, delete: trimOne},
		{name: "expired rows", open: audittest.New, rowBytes: 2048, expiry: true, delete: func(e *erasure) { e.Raise(1) }},
		{name: "stalled consumer", open: audittest.New, rowBytes: 2048, stalled: true, delete: (*erasure).remove},
		{name: "long settle age", open: audittest.New, rowBytes: 256, unripe: true, delete: (*erasure).remove},
		{name: "no settling", open: audittest.NewPlain, rowBytes: 256, stalled: true, delete: (*erasure).remove},
		{name: "chunk with no settling", open: audittest.NewPlain, rowBytes: 256, delete: func(e *erasure) { e.trim(6) }},
	}
	triggers := map[string]func(*erasure, *auditor.Config){
		"deadline":    func(e *erasure, _ *auditor.Config) { e.Clock.Advance(2 * time.Hour) },
		"lowered age": func(_ *erasure, c *auditor.Config) { c.GCMaxAge = time.Hour },
		"no record": func(e *erasure, c *auditor.Config) {
			e.dropRecords()
			e.Clock.Advance(24 * time.Hour)
			if dead := e.audit(*c).Dead; dead.Bytes < 100 {
				e.T.Errorf("the scan found %+v", dead)
			}
			e.Clock.Advance(auditor.DefaultGCMaxAge)
		},
		"purge":                func(e *erasure, _ *auditor.Config) { e.purge("gone") },
		"purge with no record": func(e *erasure, _ *auditor.Config) { e.dropRecords(); e.purge("gone") },
	}
	for _, place := range places {
		for name, trigger := range triggers {
			if place.expiry && strings.HasPrefix(name, "purge") {
				continue // retention has no purge
			}
			t.Run(place.name+"/"+name, func(t *testing.T) {
				x := place.open(t, memstore.Options{})
				if place.stalled {
					x.Consumers = []segment.Consumer{{Name: "stalled"}}
				}
				if place.expiry {
					x.Policy(catalog.Retention{Mode: catalog.RetentionInterest})
				}
				if place.unripe {
					x.Settling.SettleAge = 1000 * time.Hour
				}
				e, cfg := newErasure(x, place.rowBytes), auditor.Config{}
				e.audit(cfg)
				place.delete(e)
				live := e.scan()
				e.audit(cfg)
				x.Clock.Advance(auditor.DefaultGCMaxAge - 2*time.Hour)
				dead := e.audit(cfg).Dead
				if len(e.holders()) == 0 || dead.Bytes < 100 || dead.OldestAgeSeconds != (auditor.DefaultGCMaxAge-time.Hour).Seconds() {
					t.Fatalf("an hour before the deadline: stored in %v, reported as %+v", e.holders(), dead)
				}
				trigger(e, &cfg)
				if dead := e.audit(cfg).Dead; len(e.holders()) > 0 || dead != (catalog.DeadTotals{}) {
					t.Errorf("still stored in %v, reported as %+v", e.holders(), dead)
				}
				if !slices.EqualFunc(e.scan(), live, bytes.Equal) {
					t.Error("the live rows changed")
				}
				if left := x.Markers(catalog.DutyPurge); len(left) > 0 {
					t.Errorf("unfinished purge: %+v", left)
				}
			})
		}
	}
}

func TestTimeWithoutAnAuditorDoesNotPostponeTheDeadline(t *testing.T) {
	for name, stalled := range map[string][]segment.Consumer{"pack": nil, "slot": {{Name: "stalled"}}} {
		t.Run(name, func(t *testing.T) {
			x := audittest.New(t, memstore.Options{})
			x.Consumers = stalled
			e, cfg := newErasure(x, 256), auditor.Config{}
			e.audit(cfg)
			due := x.Clock.Now().Add(auditor.DefaultGCMaxAge)
			e.remove()
			x.Clock.Advance(auditor.DefaultGCMaxAge - 2*time.Hour)
			if dead := e.audit(cfg).Dead; len(e.holders()) == 0 || due.Sub(dead.NextDeadline).Abs() > time.Second {
				t.Fatalf("stored in %v and reported as %+v, want the deadline %v", e.holders(), dead, due)
			}
			x.Clock.Advance(2 * time.Hour)
			if e.audit(cfg); len(e.holders()) > 0 {
				t.Errorf("still stored in %v after the deadline", e.holders())
			}
		})
	}
}

func TestFrequentTrimsDoNotPostponeTheDeadline(t *testing.T) {
	x := audittest.New(t, memstore.Options{})
	x.Slot(audittest.Write{Stream: "gone", Rows: 40, Size: 256})
	x.SettleAll()
	e, first := &erasure{Tier: x}, x.Settled()[0]
	for seq := range segment.Seq(18) {
		e.trim(seq + 2)
		_, err := x.Auditor("a", auditor.Config{GCMaxAge: time.Hour}).Once(x.Ctx(), auditor.OnceOptions{})
		x.Must(err)
		x.Clock.Advance(audittest.ReadGrace / 2)
	}
	if slices.Contains(x.Settled(), first) {
		t.Errorf("%s outlived its deadline", first)
	}
}

func TestPurgeDoesNotWaitForAnEarlierLongerGrace(t *testing.T) {
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	e.Must(e.DB.Arm(e.Ctx(), catalog.DutyTrimCheck, catalog.ChainID(e.Chain), "", 100*audittest.ReadGrace))
	e.remove()
	e.purge("gone")
	e.audit(auditor.Config{})
	if left := e.holders(); len(left) > 0 {
		t.Errorf("still stored in %v", left)
	}
}

func TestPurgeRewritesOnlyObjectsOfItsStream(t *testing.T) {
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	e.SettleAll()
	e.Slot(audittest.Write{Stream: "other", Rows: 1}, audittest.Write{Stream: "kept", Rows: 1})
	e.audit(auditor.Config{})
	packs := e.Settled()
	e.remove()
	_, err := e.DB.DeleteStream(e.Ctx(), "other")
	e.Must(err)
	e.purge("other")
	e.audit(auditor.Config{})
	if now := e.Settled(); !slices.Contains(now, packs[0]) || slices.Contains(now, packs[1]) {
		t.Errorf("packs %v became %v, want only the second rewritten", packs, now)
	}
}

func TestExplainAndFsckReportTheDeadline(t *testing.T) {
	x := audittest.New(t, memstore.Options{})
	x.Consumers = []segment.Consumer{{Name: "stalled"}}
	e := newErasure(x, 256)
	e.audit(auditor.Config{})
	e.remove()
	deadline := x.Clock.Now().Add(auditor.DefaultGCMaxAge).UTC()
	dead := e.audit(auditor.Config{}).Dead
	explainer := check.Explainer{Catalog: x.DB, Classes: x.Classes}
	question := check.RowQuestion{Stream: "gone", Pos: segment.Pos{Epoch: 1, Seq: 1}}
	row, err := explainer.Row(x.Ctx(), question)
	x.Must(err)
	want := []check.Remains{{Key: x.Slots()[0], Deadline: deadline}, {Key: x.Settled()[0], Deadline: deadline}}
	if !slices.Equal(row.Row.Remains, want) || !strings.Contains(row.Text(), "--purge") {
		t.Errorf("want %v:\n%s", want, row.Text())
	}
	for _, r := range want {
		key, err := explainer.Key(x.Ctx(), r.Key)
		x.Must(err)
		if !strings.Contains(key.Text(), deadline.Format(time.RFC3339)) {
			t.Errorf("no deadline:\n%s", key.Text())
		}
	}
	report, err := check.Fsck(x.Ctx(), x.DB, x.Classes, check.Config{})
	x.Must(err)
	if report.Dead != dead || dead.Objects != 2 {
		t.Errorf("fsck reports %+v, the auditor %+v", report.Dead, dead)
	}
	x.Slot(audittest.Write{Stream: "gone", Rows: 1, Size: 256}) // the purge keeps a name that is in use again
	e.purge("gone")
	e.audit(auditor.Config{})
	row, err = explainer.Row(x.Ctx(), question)
	x.Must(err)
	if len(row.Row.Remains) > 0 {
		t.Errorf("after the purge:\n%s", row.Text())
	}
	e.remove()
	e.purge("gone")
	e.audit(auditor.Config{})
	if _, err = explainer.Row(x.Ctx(), question); !errors.Is(err, check.ErrNothing) || len(e.holders()) > 0 {
		t.Errorf("after the name was purged: %v, rows in %v", err, e.holders())
	}
}
