package undelete

import (
	"crypto/rand"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func (s *site) append(name string, rows ...segment.Row) {
	must(s.http.Append(s.ctx, name, rows, client.AppendOptions{ExactTimes: true}))
}

func (s *site) wantRows(name string, want ...segment.Row) {
	s.Helper()
	var got []segment.Row
	for row, err := range s.http.Rows(s.ctx, name, client.ReadOptions{Owner: true}) {
		got = append(got, must(row, err).Row)
	}
	if !slices.EqualFunc(got, want, sameRow) {
		s.Fatalf("%s has %d rows, which differ from the %d wanted", name, len(got), len(want))
	}
}

func TestDeletedStreamReturns(t *testing.T) {
	s := newSite(t)
	rows := []segment.Row{{Payload: []byte("a\n\xff")}, {Time: -5, Txn: []byte{0, 1}}, {Time: 7, Payload: []byte("c")}}
	s.append("log", rows...)
	s.append("log2", rows[2])
	before := s.snapshot()
	must(s.http.Delete(s.ctx, "log"))
	s.snapshot()
	o := s.options("log", "")
	_, err := Stream(s.ctx, s.http, o)
	s.wantError(err, ErrNotInSnapshot, "--snapshot "+before.ID)
	o.Choice.At = before.Finished
	for _, copied := range []int64{3, 0} {
		if got := must(Stream(s.ctx, s.http, o)); got.Rows != 3 || got.CopiedRows != copied || len(got.Doubts) > 0 {
			t.Fatalf("got %+v", got)
		}
		s.wantRows("log", rows...)
	}
	for as, kind := range map[string]error{"log2": ErrTargetInUse, "k/orders/0": ErrPartition} {
		o.As = as
		_, err = Stream(s.ctx, s.http, o)
		s.wantError(err, kind, as)
	}
	_, err = Stream(s.ctx, s.http, s.options("log2", ""))
	s.wantError(err, ErrNothingToRestore, "--at")
	s.wantRows("log2", rows[2])
	if left := must(s.http.Cursors(s.ctx, "")); len(left) > 0 {
		t.Errorf("cursors remain: %v", left)
	}
}

func TestInterruptedStreamKeepsItsSnapshot(t *testing.T) {
	s := newSlowSite(t)
	rows := slices.Repeat([]segment.Row{{Time: 1, Payload: []byte("x")}}, 20)
	s.append("log", rows...)
	s.snapshot()
	o := s.options("log", "copy")
	o.batchBytes = 16 * rowOverhead
	for _, step := range []string{"Reading", "Copying", "progress"} {
		if _, err := Stream(s.killAt(&o, step), s.http, o); err == nil || !strings.Contains(err.Error(), "interrupted") {
			t.Fatalf("not interrupted at %q: %v", step, err)
		}
	}
	must(s.http.Delete(s.ctx, "log"))
	s.snapshot()
	if got := must(Stream(s.ctx, s.http, o)); got.CopiedRows != 5 {
		t.Fatalf("got %+v", got)
	}
	s.wantRows("copy", rows...)
}

func TestStreamCopyStopsAtAnotherProducer(t *testing.T) {
	s := newSlowSite(t)
	s.append("log", segment.Row{Time: 1})
	s.snapshot()
	o, other := s.options("log", "copy"), segment.Row{Time: 2}
	o.Report = func(e importer.Event) {
		if e.Message == "Copying the rows." {
			s.append("copy", other)
		}
	}
	_, err := Stream(s.ctx, s.http, o)
	s.wantError(err, client.ErrCondition, "copy")
	s.wantRows("copy", other)
}

func TestDamagedSnapshotIsRefused(t *testing.T) {
	s := newSlowSite(t)
	s.createTopic("orders", 1)
	s.produce(s.kafka(), "orders", 0, "a")
	s.append("log", segment.Row{Time: 1})
	for _, o := range s.snapshot().Objects {
		if holdsRows(o) {
			must(s.vault.Delete(s.ctx, []string{backup.DataKey(o)}))
		}
	}
	_, err := Stream(s.ctx, s.http, s.options("log", "copy"))
	s.wantError(err, backup.ErrDamaged, "another snapshot")
	_, err = Topic(s.ctx, s.conn, s.http, s.options("orders", "copy"))
	s.wantError(err, backup.ErrDamaged, "another snapshot")
	if all := must(s.http.Topics(s.ctx)); len(all) != 1 {
		t.Errorf("the target has %v", all)
	}
}

// The damage is too far from the objects' ends for the rebuild to see it.
func TestCorruptChunkEndsTheCopy(t *testing.T) {
	s := newSlowSite(t)
	noise := make([]byte, 600<<10)
	must(rand.Read(noise))
	for _, name := range []string{"first", "last"} {
		s.createTopic(name, 1)
		s.append("k/"+name+"/0", segment.Row{Time: 1, Payload: noise})
		check(s.http.Flush(s.ctx))
	}
	s.produce(s.kafka(), "first", 0, "intact")
	check(s.http.Flush(s.ctx))
	s.append("log", segment.Row{Time: 1, Payload: noise})
	for _, o := range s.snapshot().Objects {
		if o.Size < int64(len(noise)) {
			continue
		}
		key := backup.DataKey(o)
		body, _, err := s.vault.CountedDriver().Get(s.ctx, key, objstore.Range{}, "")
		stored := must(io.ReadAll(must(body, err)))
		check(body.Close())
		stored[2000]++
		must(s.vault.Delete(s.ctx, []string{key}))
		must(s.vault.PutOnce(s.ctx, key, stored, nil))
	}
	_, err := Stream(s.ctx, s.http, s.options("log", "copy"))
	s.wantError(err, backup.ErrDamaged, "--deep")
	s.wantError(err, backup.ErrDamaged, segment.SegPrefix)
	for _, name := range []string{"first", "last"} {
		_, err = Topic(s.ctx, s.conn, s.http, s.options(name, name+"-copy"))
		s.wantError(err, backup.ErrDamaged, "--deep")
	}
}
