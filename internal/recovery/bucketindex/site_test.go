package bucketindex_test

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

func TestMain(m *testing.M) {
	segment.KeepCoders(32)
	m.Run()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// site is a deployment with a real writer and auditor.
type site struct {
	*testing.T
	node.Node
	bucket *objstore.Store
	disk   *powercut.FS
	// readOnly is the same bucket. It fails the test on a write.
	readOnly objstore.Classes

	mu   sync.Mutex
	gets map[string]int
}

func newStore() *objstore.Store {
	return must(objstore.New(memstore.New(memstore.Options{Shuffle: 7, PageSize: 5}), objstore.Config{}))
}

func onSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, bucket: newStore(), disk: powercut.New(), gets: map[string]int{}}
		s.Dir, s.Classes, s.Direct = "/data", objstore.Classes{"standard": {s.bucket}}, memory.New(memory.Options{})
		s.Catalog = journal.New(s.Direct, s.Classes).Catalog()
		s.readOnly = objstore.Classes{"standard": {must(objstore.New(faultstore.Wrap(s.bucket.Driver(), s.observe), objstore.Config{}))}}
		must(check.Ensure(s.Context(), s.Catalog, s.Classes))
		must(s.Bootstrap(s.Context(), 1))
		test(s)
	})
}

func (s *site) observe(c faultstore.Call) faultstore.Fault {
	switch c.Op {
	case objstore.OpGet:
		s.mu.Lock()
		s.gets[c.Key]++
		s.mu.Unlock()
	case objstore.OpList, objstore.OpHead:
	default:
		s.Errorf("the reader sent %s %s", c.Op, c.Key)
	}
	return faultstore.Fault{}
}

func (s *site) wantErr(err, want error) {
	s.Helper()
	if !errors.Is(err, want) {
		s.Fatalf("got %v, want %v", err, want)
	}
}

// write publishes a slot with one row per stream, each large enough for an object of its own.
func (s *site) write(streams ...string) {
	o := s.WriterOptions(node.Newest(must(s.Catalog.Topologies(s.Context()))))
	o.Config.WAL.FS, o.Config.MinFreeDisk = s.disk, -1
	w := must(localtier.Open(s.Context(), o))
	for _, name := range streams {
		payload := make([]byte, 2*segment.TailBytes)
		must(rand.Read(payload))
		must(w.Append(s.Context(), name, []segment.Row{{Payload: payload}}, localtier.AckLocal))
	}
	s.wantErr(w.Close(s.Context()), nil)
}

// compact also deletes the slots.
func (s *site) compact() {
	a := must(s.NewAuditor(node.AuditorConfig{
		Duties: auditor.Config{GCLeast: 1, Concurrency: 1, ConsumerHoldMax: 1},
		Settle: settle.Config{SettleAge: -1, StreamObjectMin: 2000, TailTarget: 1},
	}))
	must(a.Once(s.Context(), auditor.OnceOptions{Linger: 90 * time.Minute}))
}

func (s *site) keys(store *objstore.Store, prefix, part string) (keys []string) {
	s.Helper()
	for info, err := range store.ListSorted(s.Context(), prefix) {
		if strings.Contains(must(info, err).Key, part) {
			keys = append(keys, info.Key)
		}
	}
	if len(keys) == 0 {
		s.Fatalf("no key under %s has %q", prefix, part)
	}
	return keys
}

func (s *site) objectOf(stream string) string { return s.keys(s.bucket, segment.ObjPrefix, stream)[0] }

func (s *site) corrupt(key string) {
	body, _, err := s.bucket.ReadAll(s.Context(), key, 1<<24)
	s.wantErr(err, nil)
	body[len(body)/4] ^= 1
	must(s.bucket.Delete(s.Context(), []string{key}))
	must(s.bucket.PutOnce(s.Context(), key, body, nil))
}

func only(streams ...string) bucketindex.Options {
	return bucketindex.Options{
		Filter: backup.Filter{Streams: streams}, Concurrency: 1,
		Create: func(context.Context) (catalog.Catalog, error) { return memory.New(memory.Options{}), nil },
	}
}

func (s *site) opened(x *bucketindex.Index, err error) *bucketindex.Index {
	s.Helper()
	s.wantErr(err, nil)
	s.Cleanup(func() { s.wantErr(x.Close(), nil) })
	return x
}

func (s *site) index(streams ...string) (*bucketindex.Index, error) {
	return bucketindex.OfBuckets(s.Context(), s.readOnly, only(streams...))
}

func (s *site) read(x *bucketindex.Index, stream string) (rows int, _ error) {
	for _, err := range must(coldload.New(x.Catalog, x.Reads, coldload.Config{})).Rows(s.Context(), stream, segment.Pos{}, segment.Pos{}) {
		if err != nil {
			return rows, err
		}
		rows++
	}
	return rows, nil
}

func (s *site) wantRows(x *bucketindex.Index, stream string, want int) {
	s.Helper()
	if rows, err := s.read(x, stream); err != nil || rows != want {
		s.Fatalf("%s has %d rows (%v), want %d", stream, rows, err, want)
	}
}
