package auditor_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

var forgetSoon = auditor.Config{GCMaxAge: time.Minute}

// metadata returns the keys and decompressed contents of the bucket's journal and trim records.
func (e *erasure) metadata() (all []byte) {
	for _, key := range e.Keys(segment.KeyJournal, segment.KeyTrim) {
		body, _, err := e.Store.ReadAll(e.Ctx(), key, 1<<24)
		e.Must(err)
		if z, err := gzip.NewReader(bytes.NewReader(body)); err == nil {
			body, err = io.ReadAll(z)
			e.Must(err)
		}
		all = append(append(all, key...), body...)
	}
	return all
}

func (e *erasure) journalVersion(key string) int {
	body, _, err := e.Store.ReadAll(e.Ctx(), key, 1<<24)
	e.Must(err)
	record, err := journal.Decode(body)
	e.Must(err)
	return record.Version
}

func (e *erasure) streams() (names []string) {
	all, err := e.DB.Streams(e.Ctx(), "", 0)
	e.Must(err)
	for i := range all {
		names = append(names, all[i].Name)
	}
	return names
}

func (e *erasure) read(cat catalog.Catalog, stream string, from segment.Pos) (rows int, _ error) {
	r, err := coldload.New(cat, e.Classes, coldload.Config{Clock: e.Clock.Now})
	e.Must(err)
	for _, err := range r.Rows(e.Ctx(), stream, from, segment.Pos{}) {
		if err != nil {
			return rows, err
		}
		rows++
	}
	return rows, nil
}

func TestPurgeErasesTheName(t *testing.T) {
	t.Parallel()
	for _, rowBytes := range []int{256, 64 << 10} { // in a pack, and in its own object
		e := newErasure(audittest.NewOnSQLite(t, memstore.Options{}), rowBytes)
		e.audit(auditor.Config{})
		e.Must(journal.New(e.DB, e.Classes).Checkpoint(e.Ctx()))
		e.Must(e.DB.Audit(e.Ctx(), "lost", segment.StreamKey("gone", 1, 1, 0), `rows of "gone" and "kept"`))
		e.Must(e.DB.Audit(e.Ctx(), "delete", "gone", "deleted and purged"))
		_, err := streamops.New(journal.New(e.DB, e.Classes).Catalog(), e.Classes, nil).ResetCursor(e.Ctx(), streamops.CursorID{Stream: "gone", Name: "c"}, segment.Pos{})
		e.Must(err)
		e.remove()
		e.purge("gone")
		e.audit(auditor.Config{})
		state, err := catalog.AllState(e.Ctx(), e.DB, "")
		e.Must(err)
		for _, r := range state {
			if text := r.Key + string(r.Value); strings.Contains(text, "gone") || strings.Contains(text, hex.EncodeToString([]byte("gone"))) {
				t.Errorf("the name remains in the state record %s", text)
			}
		}
		if left := e.Markers(catalog.DutyPurge); len(left) > 0 || !slices.Equal(e.streams(), []string{"kept"}) {
			t.Fatalf("streams %v, purges %v", e.streams(), left)
		}
		if text := fmt.Sprint(string(e.metadata()), e.Keys(), e.Intents(), e.Audited("lost"), e.Audited("delete")); strings.Contains(text, "gone") {
			t.Errorf("the name remains in %s", text)
		}
	}
}

func TestPurgeByPrefixErasesThePrefix(t *testing.T) {
	t.Parallel()
	e := newErasure(audittest.NewOnSQLite(t, memstore.Options{}), 256)
	e.audit(auditor.Config{})
	events := []struct{ kind, subject, detail, want string }{
		{"delete", "gondola", "deleted", journal.PurgedName}, // forgotten before the purge
		{"retention-rule", "gon", "set", journal.PurgedName},
		{"delete-prefix", "gon", "delete started", journal.PurgedName},
		{"delete-prefix", "gon", `1 stream deleted and purged: deleting prefix "gon" stopped`, journal.PurgedName},
		{"delete-prefix", "g", "3 streams deleted", "g"},
		{"delete-prefix", "k", "1 stream deleted and purged", "k"},
		{"topic-create", "gong", "created", "gong"},
		{"delete-prefix", "gon", "1 stream deleted and purged", journal.PurgedName}, // by a second writer
		{"cursor-create", "gong", "created", "gong"},                                // a new stream
	}
	for _, event := range events {
		e.Must(e.DB.Audit(e.Ctx(), event.kind, event.subject, event.detail))
	}
	e.Must(journal.New(e.DB, e.Classes).Checkpoint(e.Ctx()))
	e.remove()
	e.purge("gone")
	e.audit(auditor.Config{})
	rows, err := e.DB.AuditRows(e.Ctx(), 0, 1000)
	e.Must(err)
	first := slices.IndexFunc(rows, func(r catalog.AuditRow) bool { return r.Kind == "delete" })
	for i, event := range events {
		if got := rows[first+i]; got.Subject != event.want || strings.Contains(got.Detail, "gon") {
			t.Errorf("%+v became %+v", event, got)
		}
	}
	if text := strings.ReplaceAll(string(e.metadata()), "gong", ""); strings.Contains(text, "gon") {
		t.Errorf("the prefix remains in %s", text)
	}
}

func TestSweepErasesTheNameInALateTrimRecord(t *testing.T) {
	t.Parallel()
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	e.remove()
	e.audit(auditor.Config{})
	late := e.bodies(e.Keys(segment.KeyTrim))
	e.purge("gone")
	e.audit(auditor.Config{})
	for key, body := range late {
		_, err := e.Store.PutOnce(e.Ctx(), key, body, nil)
		e.Must(err)
	}
	if !bytes.Contains(e.metadata(), []byte("gone")) {
		t.Fatal("the late record does not have the name")
	}
	e.Clock.Advance(48 * time.Hour)
	e.audit(auditor.Config{Sweep: true})
	if text := string(e.metadata()); strings.Contains(text, "gone") {
		t.Errorf("the name remains in %s", text)
	}
}

// lateReclaim is a catalog in which another auditor retires the expired refs just before streams are forgotten.
type lateReclaim struct {
	catalog.Catalog
	e *erasure
}

func (lateReclaim) RetireRefs(context.Context, []catalog.Ref) (int, error) {
	return 0, catalog.ErrUnavailable
}

func (lateReclaim) ArmWatchers(context.Context, []catalog.Ref) error { return nil }

func (c lateReclaim) ForgetStreams(ctx context.Context, b catalog.ForgetBatch) (int, error) {
	refs, _, err := c.e.DB.DeadRefs(ctx, c.e.Chain, catalog.MaxPage)
	c.e.Must(err)
	_, err = c.e.DB.RetireRefs(ctx, refs)
	c.e.Must(err)
	return c.Catalog.ForgetStreams(ctx, b)
}

func TestExpiredStreamOutlivesItsObjects(t *testing.T) {
	t.Parallel()
	e := newErasure(audittest.New(t, memstore.Options{}), 64<<10)
	end := e.Boundary(3)
	e.SettleAll()
	e.Slot(audittest.Write{Stream: "kept", Rows: 1, Size: 10})
	_, err := e.DB.RaiseWatermark(e.Ctx(), end)
	e.Must(err)
	for range 8 {
		_, err := e.AuditorOn("a", forgetSoon, e.Store, lateReclaim{e.DB, e}).Once(e.Ctx(), auditor.OnceOptions{})
		if !errors.Is(err, catalog.ErrUnavailable) {
			e.Must(err)
		}
		if !slices.Contains(e.streams(), "gone") {
			t.Fatalf("the stream was forgotten with its rows in %v", e.Keys(segment.KeyStream))
		}
		e.Clock.Advance(audittest.ReadGrace)
	}
	e.audit(forgetSoon)
	e.audit(forgetSoon)
	if left := e.Keys(segment.KeyStream); len(left) > 0 || slices.Contains(e.streams(), "gone") {
		t.Errorf("objects %v, streams %v", left, e.streams())
	}
}

// Streams that share the horizon with a forgotten one are read from any position that it cannot have had.
func TestHorizonSparesOtherStreams(t *testing.T) {
	t.Parallel()
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	e.remove()
	e.audit(forgetSoon)
	e.audit(forgetSoon)
	h, err := forgotten.Load(e.Ctx(), e.DB)
	e.Must(err)
	var sharing []string
	for i := 0; len(sharing) < 2; i++ {
		if name := fmt.Sprint("s", i); h.End(name) == h.End("gone") {
			sharing = append(sharing, name)
		}
	}
	tip := segment.Pos{Epoch: 1, Seq: e.Next()}
	e.Slot(audittest.Write{Stream: "kept", Rows: 3, Size: 10}, audittest.Write{Stream: sharing[0], Rows: 2, Size: 10})
	for _, from := range []segment.Pos{{}, {Epoch: 1, Seq: 1}, tip} {
		if rows, err := e.read(e.DB, sharing[0], from); rows != 2 || err != nil {
			t.Errorf("from %s: %d rows, %v", from, rows, err)
		}
	}
	if _, err := e.read(e.DB, sharing[1], segment.Pos{}); !errors.Is(err, catalog.ErrNotFound) {
		t.Errorf("a name that was never used: %v", err)
	}
}

func TestResumedReadOfAForgottenStreamFails(t *testing.T) {
	t.Parallel()
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	e.remove()
	e.audit(forgetSoon)
	e.audit(forgetSoon)
	resume := segment.Pos{Epoch: 1, Seq: 3}
	if _, err := e.read(e.DB, "gone", resume); !errors.Is(err, coldload.ErrDeleted) || len(e.streams()) != 1 {
		t.Fatalf("%v, with streams %v", err, e.streams())
	}
	e.Slot(audittest.Write{Stream: "gone", Rows: 2, Size: 10})
	_, err := e.read(e.DB, "gone", resume)
	gap, ok := errors.AsType[*coldload.ReadError](err)
	if !ok || !errors.Is(err, coldload.ErrTrimmed) {
		t.Fatalf("after the name was used again: %v", err)
	}
	for _, from := range []segment.Pos{{}, {Epoch: 1, Seq: 1}, gap.First} {
		if rows, err := e.read(e.DB, "gone", from); rows != 2 || err != nil {
			t.Errorf("from %s: %d rows, %v", from, rows, err)
		}
	}
}

func TestCursorKeepsItsStream(t *testing.T) {
	t.Parallel()
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	m, id := streamops.New(e.DB, e.Classes, nil), streamops.CursorID{Stream: "gone", Name: "c"}
	_, err := m.ResetCursor(e.Ctx(), id, segment.Pos{})
	e.Must(err)
	e.remove()
	for _, want := range []int{2, 1} {
		e.audit(forgetSoon)
		e.audit(forgetSoon)
		if len(e.streams()) != want {
			t.Fatalf("streams %v, want %d", e.streams(), want)
		}
		if want == 2 {
			e.Must(m.RemoveCursor(e.Ctx(), id))
		}
	}
}

func TestMetadataFollowsLiveStreams(t *testing.T) {
	t.Parallel()
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	var sizes []int
	for round := range 4 {
		var writes []audittest.Write
		for i := range 1000 {
			writes = append(writes, audittest.Write{Stream: fmt.Sprintf("job/%d/%03d", round, i), Rows: 1, Size: 10})
		}
		e.Slot(writes...)
		_, err := streamops.New(journal.New(e.DB, e.Classes).Catalog(), e.Classes, nil).DeletePrefix(e.Ctx(), "job/", streamops.DeleteOptions{})
		e.Must(err)
		e.audit(forgetSoon)
		e.audit(forgetSoon)
		records := e.metadata()
		if n := len(e.streams()); n != 2 || bytes.Contains(records, []byte("job/")) {
			t.Fatalf("round %d: %d streams, or their names in the bucket", round, n)
		}
		state, err := catalog.AllState(e.Ctx(), e.DB, "")
		e.Must(err)
		if markers := len(e.Markers(catalog.DutyTeardown)); len(state) > 256+16 || markers > 0 {
			t.Fatalf("round %d: %d state records, %d teardowns", round, len(state), markers)
		}
		sizes = append(sizes, len(records))
	}
	if sizes[3] > sizes[0]*3/2 {
		t.Errorf("bytes of records after each round: %v", sizes)
	}
}

// The rows of a forgotten stream return to the bucket, with or without the records of their time.
func TestRebuildDoesNotReviveAForgottenStream(t *testing.T) {
	t.Parallel()
	for name, restored := range map[string][]segment.KeyKind{
		"other loss":  {segment.KeyPack},
		"late upload": {segment.KeySlot, segment.KeyPack},
		"backup":      {segment.KeySlot, segment.KeyPack, segment.KeyJournal},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newErasure(audittest.New(t, memstore.Options{}), 256)
			e.Damaged = true
			e.SettleAll()
			e.Must(journal.New(e.DB, e.Classes).Checkpoint(e.Ctx()))
			saved := e.bodies(e.Keys(restored...))
			if name == "other loss" {
				_, err := e.DB.AcceptLoss(e.Ctx(), e.Keys(segment.KeyPack)[0], "kept")
				e.Must(err)
			}
			e.remove()
			e.audit(forgetSoon)
			e.audit(forgetSoon)
			copied := memstore.New(memstore.Options{})
			store := e.Open(copied)
			for key, body := range e.bodies(e.Keys()) {
				if name != "backup" || !strings.HasPrefix(key, segment.JournalPrefix) {
					saved[key] = body
				}
			}
			for key, body := range saved {
				_, err := store.PutOnce(e.Ctx(), key, body, nil)
				e.Must(err)
			}
			e.Classes = objstore.Classes{string(segment.ClassStandard): {store}}
			fresh := memory.New(memory.Options{})
			o := rebuild.Options{Classes: e.Classes, Now: time.Now, NewID: uuid.New, Create: func(context.Context) (catalog.Catalog, error) { return fresh, nil }}
			if name == "backup" {
				o.Previous = e.DB
			}
			report, err := rebuild.Run(e.Ctx(), o)
			if err != nil || report.Incomplete() || len(e.streams()) != 1 {
				t.Fatalf("%+v, %v, streams %v", report, err, e.streams())
			}
			if rows, err := e.read(fresh, "gone", segment.Pos{}); rows != 0 || !errors.Is(err, coldload.ErrDeleted) {
				t.Errorf("the forgotten stream has %d rows: %v", rows, err)
			}
			if !slices.ContainsFunc(e.Keys(segment.KeyJournal), func(key string) bool { return e.journalVersion(key) > 1 }) {
				t.Error("an older release could rebuild from this journal")
			}
			if rows, err := e.read(fresh, "kept", segment.Pos{}); name != "other loss" && (rows != 6 || err != nil) {
				t.Errorf("the live stream has %d rows: %v", rows, err)
			}
		})
	}
}

func TestPurgeDeletesTheSlotThatNamesTheStream(t *testing.T) {
	t.Parallel()
	x := audittest.New(t, memstore.Options{})
	x.Consumers = []segment.Consumer{{Name: "stalled"}} // it keeps the slots
	e := newErasure(x, 256)
	previous := segment.Footer{Chunks: []segment.Chunk{{Stream: "gone", First: 9, Last: 10, Rows: 2}}}
	bucket := withSummary{x.Mem, segment.SlotKey(x.Chain, 4), previous.Summary()}
	e.remove()
	e.purge("gone")
	for round := range 8 {
		if round == 1 { // the purge has already released the earlier slots
			e.Slot(audittest.Write{Stream: "kept", Rows: 1, Size: 10})
		}
		_, err := e.AuditorOn("a", auditor.Config{}, e.Open(bucket), e.DB).Once(e.Ctx(), auditor.OnceOptions{})
		e.Must(err)
		e.Clock.Advance(audittest.ReadGrace)
	}
	if left := e.Markers(catalog.DutyPurge); len(left) > 0 || len(e.Slots()) > 0 {
		t.Errorf("slots %v, purges %v", e.Slots(), left)
	}
}

// withSummary adds to one slot the metadata that a writer gives it.
type withSummary struct {
	objstore.Driver
	key, summary string
}

func (d withSummary) Head(ctx context.Context, key string) (objstore.Info, error) {
	info, err := d.Driver.Head(ctx, key)
	if err == nil && key == d.key {
		info.Meta = maps.Clone(info.Meta)
		info.Meta[segment.MetaPreviousRows] = d.summary
	}
	return info, err
}
