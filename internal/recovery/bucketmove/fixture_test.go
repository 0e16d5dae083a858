package bucketmove

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, kind error) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Fatalf("got %v, want %v", err, kind)
	}
}

// hookedDriver calls the fixture's hook before and after each write.
type hookedDriver struct {
	objstore.Driver
	name string
	f    *fixture
}

func (d hookedDriver) Name() string { return d.name }

func (d hookedDriver) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	if err := d.f.hook(key); err != nil {
		return objstore.Info{}, err
	}
	if key == d.f.garbled {
		body = bytes.NewReader(make([]byte, size))
	}
	info, err := d.Driver.Put(ctx, key, body, size, o)
	return info, cmp.Or(err, d.f.hook(key))
}

func (d hookedDriver) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	if err := d.f.hook(keys[0]); err != nil {
		return nil, err
	}
	return d.Driver.Delete(ctx, keys)
}

func (d hookedDriver) List(ctx context.Context, prefix, after, token string, limit int) (objstore.Page, error) {
	page, err := d.Driver.List(ctx, prefix, after, token, limit)
	page.Objects = slices.DeleteFunc(page.Objects, func(o objstore.Info) bool { return d.name+"/"+o.Key == d.f.unlisted })
	return page, err
}

// fixture is a deployment with a running writer, and an empty target.
type fixture struct {
	*tiertest.Tier
	t                 *testing.T
	target            *objstore.Store
	hook              func(key string) error
	garbled, unlisted string
	// on has actions by the start of a message. Each runs once.
	on map[string]func()
}

const (
	whenReady  = "Ready"
	whenClosed = "The old bucket is closed"
)

func noHook(string) error { return nil }

func withFixture(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{Tier: tiertest.New(t, nil), t: t, hook: noHook}
		f.target = f.store(memstore.New(memstore.Options{}))
		_, err := check.Ensure(t.Context(), f.Catalog, f.Classes)
		must(t, err)
		f.work()
		f.Put("deleted", []byte("x"))
		f.on = map[string]func(){whenReady: func() {
			f.work()
			f.Delete("deleted")
			f.stop()
		}}
		test(t, f)
	})
}

func (f *fixture) store(d objstore.Driver) *objstore.Store {
	s, err := objstore.New(d, objstore.Config{})
	must(f.t, err)
	return s
}

// work adds a slot and a mirror key, and replaces the witness.
func (f *fixture) work() {
	f.Put(segment.SegPrefix+uuid.NewString(), []byte("rows"))
	f.Put(segment.MirrorPrefix+uuid.NewString(), []byte("secret"))
	must(f.t, witness.New(f.Catalog, f.Classes).Advance(f.t.Context()))
}

func (f *fixture) stop() { f.Clock.Advance(2000 * time.Hour) }

func (f *fixture) open() *move {
	m, err := newMove(f.t.Context(), f.Catalog, f.store(hookedDriver{f.Mem, "old", f}))
	must(f.t, err)
	return m
}

func (f *fixture) move() (Result, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Minute)
	defer cancel()
	return f.open().run(ctx, f.store(hookedDriver{f.target.Driver(), "new", f}), Options{Concurrency: 1, Notify: func(message string) {
		for start, action := range f.on {
			if strings.HasPrefix(message, start) {
				delete(f.on, start)
				action()
			}
		}
	}})
}

func (f *fixture) usable(s *objstore.Store) bool {
	return check.Verify(f.t.Context(), f.Catalog, asStandard(s)) == nil
}

func (f *fixture) contents(s *objstore.Store) map[string]string {
	all := map[string]string{}
	must(f.t, eachObject(f.t.Context(), s, func(o objstore.Info) error {
		body, _, err := s.ReadAll(f.t.Context(), o.Key, o.Size)
		all[o.Key] = string(body)
		return err
	}))
	delete(all, segment.StampKey())
	delete(all, segment.WitnessKey())
	return all
}

// finish runs the move and checks its outcome.
func (f *fixture) finish() Result {
	t := f.t
	t.Helper()
	result, err := f.move()
	must(t, err)
	if f.usable(f.Store) || !f.usable(f.target) {
		t.Fatal("the new bucket is not the only usable one")
	}
	if !maps.Equal(f.contents(f.Store), f.contents(f.target)) {
		t.Fatal("the buckets differ")
	}
	must(t, witness.New(f.Catalog, asStandard(f.target)).Check(t.Context()))
	wantError(t, witness.New(f.Catalog, f.Classes).Check(t.Context()), catalog.ErrRolledBack)
	return result
}
