package footercache

import (
	"bytes"
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const testKey = segment.ObjPrefix + "a"

// site is one bucket, seen directly and through a cache.
type site struct {
	*testing.T
	cache          *Cache
	direct, cached *objstore.Store
	gets           int
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newSite(t *testing.T) *site {
	s := &site{T: t, cache: must(Open(1 << 20))}
	t.Cleanup(func() { _ = s.cache.Close() })
	s.direct = must(objstore.New(faultstore.Wrap(memstore.New(memstore.Options{}), func(c faultstore.Call) faultstore.Fault {
		if c.Op == objstore.OpGet {
			s.gets++
		}
		return faultstore.Fault{}
	}), objstore.Config{}))
	s.cached = must(s.cache.Wrap(objstore.Classes{"standard": {s.direct}}, objstore.Config{}))["standard"].First()
	return s
}

func (s *site) put(to *objstore.Store, body string) {
	must(to.PutOnce(s.Context(), testKey, []byte(body), nil))
}

func (s *site) remove(from *objstore.Store) { must(from.Delete(s.Context(), []string{testKey})) }

func (s *site) list() {
	for info, err := range s.cached.List(s.Context(), "", "") {
		must(info, err)
	}
}

// read compares a cached read with a direct one.
func (s *site) read(wantGets int) {
	s.Helper()
	want, wantInfo, wantErr := s.direct.ReadSuffix(s.Context(), testKey, segment.TailBytes)
	s.gets = 0
	tail, info, err := s.cached.ReadSuffix(s.Context(), testKey, segment.TailBytes)
	sameObject := bytes.Equal(tail, want) && info.Size == wantInfo.Size && info.ETag == wantInfo.ETag
	if !sameObject || errors.Is(err, objstore.ErrNotFound) != errors.Is(wantErr, objstore.ErrNotFound) {
		s.Errorf("got %.20q, %+v, %v; want %.20q, %+v, %v", tail, info, err, want, wantInfo, wantErr)
	}
	if s.gets != wantGets {
		s.Errorf("got %d GETs, want %d", s.gets, wantGets)
	}
}

func TestFooterIsServedOncePerListing(t *testing.T) {
	for _, body := range []string{"small", string(make([]byte, segment.TailBytes)) + "large"} {
		s := newSite(t)
		s.put(s.cached, body)
		s.list()
		s.read(0)
		s.read(1)

		s = newSite(t)
		s.put(s.direct, body)
		for _, gets := range []int{1, 0, 0} {
			s.list()
			s.read(gets)
		}
	}
}

func TestReadReachesTheBucket(t *testing.T) {
	for name, change := range map[string]func(*site){
		"not listed":           func(*site) {},
		"replaced":             func(s *site) { s.remove(s.direct); s.put(s.direct, "new"); s.list() },
		"no longer listed":     func(s *site) { s.list(); s.remove(s.direct); s.list() },
		"deleted by the store": func(s *site) { s.list(); s.remove(s.cached) },
		"corrupt file":         func(s *site) { s.list(); must(s.cache.file.WriteAt([]byte("x"), sizeBytes)) },
		"closed file":          func(s *site) { s.list(); must(0, s.cache.Close()) },
		"full file":            func(s *site) { s.cache.limitBytes = 1; s.remove(s.cached); s.put(s.cached, "new"); s.list() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.put(s.cached, "old")
			change(s)
			s.read(1)
		})
	}
}
