package backup_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// got is for setup that cannot fail.
func got[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func storeOn(d objstore.Driver) *objstore.Store {
	return got(objstore.New(d, objstore.Config{Attempts: 1}))
}

type namedDriver struct {
	objstore.Driver
	name string
}

func (d namedDriver) Name() string { return d.name }

func emptyStore(name string) *objstore.Store {
	return storeOn(namedDriver{memstore.New(memstore.Options{Shuffle: 7, PageSize: 5}), name})
}

// restoreSite is a deployment with a real writer and auditor, and its backup.
type restoreSite struct {
	*testing.T
	node.Node
	vault  *backup.Destination
	runner *backup.Runner
	disk   *powercut.FS
	rows   map[string][]string
}

func onRestoreSite(t *testing.T, test func(*restoreSite), replicas ...*objstore.Store) {
	synctest.Test(t, func(t *testing.T) {
		s := &restoreSite{T: t, vault: &backup.Destination{Store: emptyStore("vault")}, disk: powercut.New(), rows: map[string][]string{}}
		s.Dir, s.Classes = "/data", objstore.Classes{"standard": append(objstore.Set{emptyStore("source")}, replicas...)}
		s.Direct = memory.New(memory.Options{})
		s.Catalog = journal.New(s.Direct, s.Classes).Catalog()
		got(check.Ensure(s.Context(), s.Catalog, s.Classes))
		got(s.Bootstrap(s.Context(), 1))
		s.runner = got(backup.NewRunner(backup.RunOptions{Source: s.Classes, To: s.vault.Store, Now: time.Now, NewID: uuid.New, Wait: wakeup.Sleep, Concurrency: 1}))
		test(s)
	})
}

func (s *restoreSite) wantErr(err, want error) {
	s.Helper()
	if !errors.Is(err, want) {
		s.Fatalf("got %v, want %v", err, want)
	}
}

// write publishes a row in each stream, large enough for compaction to give it its own object.
func (s *restoreSite) write(streams ...string) {
	o := s.WriterOptions(node.Newest(got(s.Catalog.Topologies(s.Context()))))
	o.Config.WAL.FS, o.Config.MinFreeDisk = s.disk, -1
	w := got(localtier.Open(s.Context(), o))
	for _, name := range streams {
		text := strings.Repeat(uuid.NewString(), 60)
		got(w.Append(s.Context(), name, []segment.Row{{Payload: []byte(text)}}, localtier.AckLocal))
		s.rows[name] = append(s.rows[name], text)
	}
	s.wantErr(w.Close(s.Context()), nil)
}

func (s *restoreSite) remove(stream string) {
	got(s.Catalog.DeleteStream(s.Context(), stream))
	delete(s.rows, stream)
}

// drain compacts a deployment and deletes what is obsolete.
func (s *restoreSite) drain(n *node.Node) {
	a := got(n.NewAuditor(node.AuditorConfig{
		Duties: auditor.Config{GCLeast: 1, Concurrency: 1, ConsumerHoldMax: 1},
		Settle: settle.Config{SettleAge: -1, StreamObjectMin: 2000, TailTarget: 1},
	}))
	got(a.Once(s.Context(), auditor.OnceOptions{Linger: 90 * time.Minute}))
}

func (s *restoreSite) backUp() *backup.Manifest {
	time.Sleep(time.Second)
	return got(s.runner.Round(s.Context()))
}

func (s *restoreSite) keys(store *objstore.Store, prefix string) (keys []string) {
	for info, err := range store.ListSorted(s.Context(), prefix) {
		s.wantErr(err, nil)
		keys = append(keys, info.Key)
	}
	return keys
}

// damage replaces an object of the backup, or deletes it if change returns nil.
func (s *restoreSite) damage(key string, change func([]byte) []byte) (repair func()) {
	original, info, err := s.vault.Store.ReadAll(s.Context(), key, 1<<24)
	s.wantErr(err, nil)
	put := func(body []byte) {
		got(s.vault.Store.Delete(s.Context(), []string{key}))
		if body != nil {
			got(s.vault.Store.Driver().Put(s.Context(), key, bytes.NewReader(body), int64(len(body)), objstore.PutOptions{IfNoneMatch: true, Meta: info.Meta}))
		}
		s.vault = &backup.Destination{Store: s.vault.Store} // without its cached manifest
	}
	put(change(slices.Clone(original)))
	return func() { put(original) }
}

func dropAll([]byte) []byte    { return nil }
func dropHalf(b []byte) []byte { return b[:len(b)/2] }

func flipOneBit(b []byte) []byte {
	b[len(b)/3] ^= 1
	return b
}

// newHome is the target of a restore.
type newHome struct {
	classes objstore.Classes
	catalog catalog.Catalog
}

func homeIn(stores ...*objstore.Store) *newHome {
	return &newHome{classes: objstore.Classes{"standard": stores}}
}

func (h *newHome) store() *objstore.Store { return h.classes["standard"].First() }

func (h *newHome) rebuildOptions() rebuild.Options {
	return rebuild.Options{
		Classes: h.classes, Previous: h.catalog, Now: time.Now, NewID: uuid.New, Concurrency: 1,
		Create: func(context.Context) (catalog.Catalog, error) {
			h.catalog = memory.New(memory.Options{})
			return h.catalog, nil
		},
	}
}

func (s *restoreSite) restore(h *newHome, req backup.RestoreRequest) (*backup.Restored, error) {
	req.Concurrency = 1
	return s.vault.Restore(s.Context(), backup.RestoreTarget{
		Classes: h.classes, NewID: uuid.New,
		WithCatalog: func(_ context.Context, use func(catalog.Catalog) error) error { return use(h.catalog) },
		RefuseLive: func(ctx context.Context, cat catalog.Catalog) error {
			probes := &rebuild.Probes{Ready: func(context.Context, string) bool { return false }}
			return rebuild.RefuseLiveCatalog(ctx, rebuild.Options{Previous: cat, Wait: wakeup.Sleep, Probes: probes})
		},
		Rebuild: func(ctx context.Context) (*rebuild.Report, error) { return rebuild.Run(ctx, h.rebuildOptions()) },
	}, req)
}

func (s *restoreSite) read(h *newHome, stream string) (rows []string, _ error) {
	for row, err := range got(coldload.New(h.catalog, h.classes, coldload.Config{})).Rows(s.Context(), stream, segment.Pos{}, segment.Pos{}) {
		if err != nil {
			return rows, err
		}
		rows = append(rows, string(row.Payload))
	}
	return rows, nil
}

func (s *restoreSite) wantRows(h *newHome, want map[string][]string) {
	s.Helper()
	s.wantErr(check.Verify(s.Context(), h.catalog, h.classes), nil)
	for stream := range want {
		if rows, err := s.read(h, stream); err != nil || !slices.Equal(rows, want[stream]) {
			s.Fatalf("stream %s has %d rows (%v), want %d", stream, len(rows), err, len(want[stream]))
		}
	}
}

// crashAtWrite fails every request from the nth write or delete on. With applied, that one takes effect.
func crashAtWrite(store *objstore.Store, n int, applied bool) (_ *objstore.Store, crashed func() bool) {
	driver := faultstore.Wrap(store.Driver(), func(c faultstore.Call) faultstore.Fault {
		writes := c.Op == objstore.OpPut || c.Op == objstore.OpDelete
		if writes {
			n--
		}
		switch {
		case n > 0:
			return faultstore.Fault{}
		case n == 0 && writes && applied:
			return faultstore.Fault{Kind: faultstore.AnswerLost}
		}
		return faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrNoSpace}
	})
	return storeOn(driver), func() bool { return n <= 0 }
}
