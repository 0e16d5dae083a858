package overlay_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/bucket/overlay"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/storetest"
	"github.com/strandline/strandline/objstore"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func spool(t *testing.T, limitBytes int64) *overlay.Spool {
	s, err := overlay.OpenSpool(t.TempDir(), limitBytes)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

func storeWith(t *testing.T, d objstore.Driver, keys ...string) *objstore.Store {
	s, err := objstore.New(d, objstore.Config{})
	must(t, err)
	for _, key := range keys {
		_, err := s.PutOnce(t.Context(), key, []byte(key), nil)
		must(t, err)
	}
	return s
}

func wantKeys(t *testing.T, s *objstore.Store, want ...string) {
	t.Helper()
	var keys []string
	for info, err := range s.List(t.Context(), "", "") {
		must(t, err)
		keys = append(keys, info.Key)
	}
	slices.Sort(keys)
	if !slices.Equal(keys, want) {
		t.Errorf("keys %v, want %v", keys, want)
	}
}

func TestConformance(t *testing.T) {
	if testing.Short() {
		t.Skip("writes large parts")
	}
	storetest.Run(t, func(t *testing.T) objstore.Driver {
		return overlay.New(memstore.New(memstore.Options{}), spool(t, 1<<30), overlay.Options{})
	})
}

func TestChangesStayInTheOverlay(t *testing.T) {
	source := storeWith(t, memstore.New(memstore.Options{}), "deleted", "hidden", "kept")
	hidden := func(_ context.Context, info objstore.Info) bool { return info.Key == "hidden" }
	d := overlay.New(source.Driver(), spool(t, 100), overlay.Options{Hidden: hidden})
	must(t, d.Pin(t.Context(), source, "late"))
	storeWith(t, source.Driver(), "late")
	s := storeWith(t, d, "added")
	_, err := s.Delete(t.Context(), []string{"deleted", "absent"})
	must(t, err)
	if _, err := s.PutOnce(t.Context(), "kept", nil, nil); !errors.Is(err, objstore.ErrExists) {
		t.Errorf("create a key of the source: %v", err)
	}
	if _, err := s.PutOnce(t.Context(), "large", make([]byte, 100), nil); !errors.Is(err, overlay.ErrFull) {
		t.Errorf("exceed the spool: %v", err)
	}
	wantKeys(t, s, "added", "kept")
	wantKeys(t, source, "deleted", "hidden", "kept", "late")
	if got := d.Deleted(); len(got) != 1 || got[0].Size != int64(len("deleted")) {
		t.Errorf("deleted %+v", got)
	}
}

func TestCopiesNeedNoSpace(t *testing.T) {
	ctx := t.Context()
	source := storeWith(t, memstore.New(memstore.Options{}), "original")
	d := overlay.New(source.Driver(), spool(t, 0), overlay.Options{})
	info, err := d.Head(ctx, "original")
	must(t, err)
	id, err := d.CreateUpload(ctx, "copy", nil)
	must(t, err)
	part, err := d.CopyPart(ctx, "copy", id, 1, objstore.CopySource{Key: info.Key, ETag: info.ETag, Offset: 3, Length: 3})
	must(t, err)
	_, err = d.Complete(ctx, "copy", id, []objstore.Part{part}, objstore.PutOptions{})
	must(t, err)
	if body, _, err := storeWith(t, d).ReadAll(ctx, "copy", 100); string(body) != "gin" {
		t.Errorf("read %q, %v", body, err)
	}
}
