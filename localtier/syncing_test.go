package localtier

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
	"github.com/strandline/strandline/segment"
)

// heldSealFS takes the result of each fsync of a Seal from a channel, once it has one.
type heldSealFS struct {
	wal.FS
	result atomic.Pointer[chan error]
}

type heldSealFile struct {
	wal.File
	fs     *heldSealFS
	sealed bool
}

func (h *heldSealFS) Create(name string) (wal.File, error) {
	f, err := h.FS.Create(name)
	return &heldSealFile{File: f, fs: h}, err
}

func (f *heldSealFile) Truncate(size int64) error {
	f.sealed = true
	return f.File.Truncate(size)
}

func (f *heldSealFile) Sync() error {
	if result := f.fs.result.Load(); result != nil && f.sealed {
		if err := <-*result; err != nil {
			return err
		}
	}
	return f.File.Sync()
}

// contextDroppingDriver inherits every method of a directory, but hides the caller's context from its Put.
type contextDroppingDriver struct{ *fsstore.Driver }

func (d contextDroppingDriver) Put(_ context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	return d.Driver.Put(context.Background(), key, body, size, opts)
}

func openWithShortWindow(t *testing.T, store *objstore.Store, fs wal.FS) *Writer {
	t.Helper()
	cat := memory.New(memory.Options{})
	_, err := cat.Init(t.Context(), uuid.New())
	noError(t, err)
	topo, err := cat.EnsureTopology(t.Context(), catalog.Topology{
		Epoch: 1, Shards: 1, Class: segment.ClassStandard, Buckets: []string{"b"}, State: catalog.TopologyOpen,
	})
	noError(t, err)
	w, err := Open(t.Context(), Options{
		Dir: "/w", Catalog: cat, Topology: topo, Classes: objstore.Classes{string(topo.Class): {store}},
		Config: Config{SharedWindow: sealing.DirectoryWindow, MinFreeDisk: -1, WAL: wal.Config{FS: fs}},
	})
	noError(t, err)
	return w
}

func TestASlotIsPreparedDuringTheFsyncAndVisibleAfterIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		directory bool
		wrapped   bool
		partSize  int64
		staged    int // temporary files during the fsync
	}{
		"directory":           {directory: true, staged: 1},
		"directory, in parts": {directory: true, partSize: 2 << 10},
		"wrapped directory":   {directory: true, wrapped: true},
		"bucket":              {},
	} {
		for _, result := range []error{nil, errSick} {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				var driver objstore.Driver = memstore.New(memstore.Options{})
				var err error
				if c.directory {
					driver, err = fsstore.Open(dir, fsstore.Options{Create: true})
					noError(t, err)
				}
				if c.wrapped {
					driver = contextDroppingDriver{driver.(*fsstore.Driver)}
				}
				store, err := objstore.New(driver, objstore.Config{PartSize: c.partSize})
				noError(t, err)
				fs := &heldSealFS{FS: powercut.New()}
				w := openWithShortWindow(t, store, fs)
				s := w.shards[0]
				_, err = w.Append(t.Context(), "s", []segment.Row{{}}, AckShared) // the first upload reads the chain's row
				noError(t, err)
				key := segment.SlotKey(s.chain, s.ChainRow().AbsorbedEnd)
				expect := func(when string, visible bool, staged int) {
					t.Helper()
					time.Sleep(100 * sealing.DirectoryWindow)
					_, err := store.Head(t.Context(), key)
					temporary, _ := os.ReadDir(filepath.Join(dir, "@tmp")) // a bucket has none
					if visible != (err == nil) || len(temporary) != staged {
						t.Errorf("%s, %s: HEAD returns %v, and there are %d temporary files", name, when, err, len(temporary))
					}
				}
				held, appended := make(chan error), make(chan error, 1)
				fs.result.Store(&held)
				go func() {
					_, err := w.Append(t.Context(), "s", []segment.Row{{Payload: incompressible(8 << 10)}}, AckShared)
					appended <- err
				}()
				if expect("during the fsync", false, c.staged); len(appended) > 0 {
					t.Errorf("%s: the append returned during the fsync", name)
				}
				fs.result.Store(nil)
				held <- result
				if err := <-appended; (err == nil) != (result == nil) {
					t.Errorf("%s: the fsync returned %v, and the append %v", name, result, err)
				}
				if err := w.Close(t.Context()); err != nil && !errors.Is(err, wal.ErrPoisoned) {
					t.Errorf("%s: close: %v", name, err)
				}
				expect("afterwards", result == nil, 0)
			})
		}
	}
}

func TestABurstTakesOneUploadPerShard(t *testing.T) {
	t.Parallel()
	const shards, partitions, rounds = 3, 12, 4
	withSlowBucket(t, shards, Config{SharedWindow: sealing.DirectoryWindow}, func(t *testing.T, b *slowBucket) {
		ctx := t.Context()
		_, err := topic.RecordPrefix(ctx, b.writer.opts.Catalog, "")
		noError(t, err)
		for round := range int64(rounds) {
			ended := make(chan struct{})
			var batches []topic.Pending
			for i := range int32(5 * partitions) {
				batch := topic.Batch{AckAll: true, Blocked: "app", Burst: ended, Records: make([]topic.Record, 1)}
				pending, err := b.writer.Topics().Enqueue(ctx, topic.DefaultPrefix.Stream("t", i%partitions), "", batch)
				noError(t, err)
				batches = append(batches, pending)
				time.Sleep(time.Millisecond)
			}
			close(ended)
			time.Sleep(2 * sealing.DirectoryWindow)
			for _, st := range b.writer.Status() {
				if st.UnpublishedSegments != 1 {
					t.Fatalf("%d segments are sealed before the first wait of round %d", st.UnpublishedSegments, round)
				}
			}
			for i, pending := range batches {
				if offset, err := pending.Wait(ctx); err != nil || offset != 5*round+int64(i/partitions) {
					t.Fatalf("batch %d of round %d has the offset %d: %v", i, round, offset, err)
				}
			}
		}
		var rows segment.Seq
		var slots segment.ID
		for _, st := range b.writer.Status() {
			rows, slots = rows+st.Row.NextSeq-1, slots+st.Row.AbsorbedEnd-1
		}
		if rows != 5*partitions*rounds || slots != shards*rounds {
			t.Errorf("%d rows were published in %d slots", rows, slots)
		}
	})
}
