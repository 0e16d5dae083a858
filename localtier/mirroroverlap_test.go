package localtier

import (
	"errors"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// heldSyncFS takes the result of a segment's next fsync from a channel, once it has one.
type heldSyncFS struct {
	*powercut.FS
	result atomic.Pointer[chan error]
}

type heldSyncFile struct {
	wal.File
	fs *heldSyncFS
}

func (h *heldSyncFS) Create(name string) (wal.File, error) {
	f, err := h.FS.Create(name)
	if err != nil {
		return nil, err
	}
	if filepath.Ext(name) != ".seg" {
		return f, nil
	}
	return heldSyncFile{f, h}, nil
}

func (f heldSyncFile) Sync() error {
	if result := f.fs.result.Swap(nil); result != nil {
		if err := <-*result; err != nil {
			return err
		}
	}
	return f.File.Sync()
}

// overlap is a writer with a row that the mirror has, and whose fsync has not returned.
type overlap struct {
	tier     *takeoverTier
	disk     *heldSyncFS
	writer   *Writer
	seq      segment.Seq
	fsync    chan error
	appended chan error
}

func startOverlap(t *testing.T) *overlap {
	t.Helper()
	o := &overlap{tier: newTakeoverTier(t), disk: &heldSyncFS{FS: powercut.New()}, fsync: make(chan error), appended: make(chan error, 1)}
	var err error
	o.writer, err = o.tier.open(t.Context(), o.disk, nil)
	noError(t, err)
	table := (&slowBucket{t: t, streams: []string{"s"}, writer: o.writer}).enableMirror()
	before, err := o.writer.Append(t.Context(), "s", []segment.Row{{Payload: []byte("local")}}, AckLocal)
	noError(t, err)
	o.seq = before.Last + 1
	o.disk.result.Store(&o.fsync)
	go func() {
		_, err := o.writer.Append(t.Context(), "s", []segment.Row{{Payload: []byte("unsynced")}}, AckMirrored)
		o.appended <- err
	}()
	time.Sleep(100 * time.Millisecond)
	extents, err := table.Extents(t.Context(), segment.Chain{Epoch: 1})
	noError(t, err)
	if end := mirrortable.End(0, extents); end != o.seq+1 {
		t.Errorf("during the fsync of seq %d, the mirror ends before seq %d", o.seq, end)
	}
	o.wantVisible(t, false)
	if len(o.appended) > 0 {
		t.Error("the append returned before its fsync")
	}
	return o
}

func (o *overlap) wantVisible(t *testing.T, want bool) {
	t.Helper()
	next, err := o.writer.shards[0].visible.awaitShared(t.Context(), 0)
	noError(t, err)
	if visible := next > o.seq; visible != want {
		t.Errorf("rows before seq %d are visible, and the new row is seq %d", next, o.seq)
	}
}

func TestTheMirrorsCommitOverlapsTheFsync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := startOverlap(t)
		o.fsync <- nil
		noError(t, <-o.appended)
		o.wantVisible(t, true)
		noError(t, o.writer.Close(t.Context()))
	})
}

// Readers of the mirror may have seen the row, so it keeps its seq whether or not the disk has it.
func TestAMirroredRowKeepsItsSeqAfterAFailedFsync(t *testing.T) {
	t.Parallel()
	replayed := 0
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			o := startOverlap(t)
			o.fsync <- errSick
			if err := <-o.appended; !errors.Is(err, wal.ErrPoisoned) {
				t.Errorf("the append returned %v, want ErrPoisoned", err)
			}
			o.disk.PowerOff()
			abandon(t, o.writer)
			w, err := o.tier.open(t.Context(), o.disk.Cut(seed), nil)
			noError(t, err)
			if w.shards[0].owner != o.writer.shards[0].owner {
				replayed++
			}
			next, err := w.Append(t.Context(), "s", []segment.Row{{Payload: []byte("next")}}, AckMirrored)
			noError(t, err)
			noError(t, w.Close(t.Context()))
			if next.First != o.seq+1 {
				t.Errorf("seed %d: the next row got seq %d, want %d", seed, next.First, o.seq+1)
			}
			if got, want := o.tier.storedRows("s"), []string{"local", "unsynced", "next"}; !slices.Equal(got[len(got)-3:], want) {
				t.Errorf("seed %d: the bucket has %q, want it to end with %q", seed, got, want)
			}
		})
	}
	if replayed == 0 {
		t.Error("no power cut took the row from the disk")
	}
}

func (x *takeoverTier) storedRows(stream string) (rows []string) {
	plan, err := x.cat.Plan(x.t.Context(), catalog.PlanRequest{Stream: stream, Limit: 100})
	noError(x.t, err)
	reader := &world{t: x.t, set: objstore.Set{newStore(x.t, x.bucket)}}
	for _, ref := range plan.Refs {
		rows = append(rows, reader.readRef(ref)...)
	}
	return rows
}
