package gcsstore

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/objstore"
)

func stage(t *testing.T, d *Driver, count int) (id string, parts []objstore.Part, whole string) {
	t.Helper()
	id, err := d.CreateUpload(t.Context(), "key", map[string]string{"owner": "a"})
	must(t, err)
	for n := 1; n <= count; n++ {
		text := fmt.Sprintf("%d,", n)
		part, err := d.UploadPart(t.Context(), "key", id, n, strings.NewReader(text), int64(len(text)))
		must(t, err)
		parts, whole = append(parts, part), whole+text
	}
	return id, parts, whole
}

func TestAnotherDriverCompletesAnyNumberOfPartsOnce(t *testing.T) {
	effort.Long(t)
	for _, count := range []int{1, 31, 32, 33, 1025} {
		s, ctx := newSite(t), t.Context()
		id, parts, want := stage(t, s.direct, count)
		_, err := put(ctx, s.direct, once)
		must(t, err)
		_, err = s.through.Complete(ctx, "key", id, parts, once)
		wantKind(t, err, objstore.ErrExists)
		if got, err := read(ctx, s.direct); got != "x" {
			t.Fatalf("%d parts replaced the object: %v", count, err)
		}

		must(t, s.direct.deleteBatch(ctx, []string{"key"}))
		_, err = s.through.Complete(ctx, "key", id, parts, once)
		must(t, err)
		if got, err := read(ctx, s.direct); got != want {
			t.Errorf("%d parts were joined to %q: %v", count, got, err)
		}
		if info, err := s.direct.Head(ctx, "key"); !maps.Equal(info.Meta, map[string]string{"owner": "a"}) {
			t.Errorf("metadata %v: %v", info.Meta, err)
		}
		s.wantNames(t, "prod/key")
	}
}

func TestPartsAreNeverListed(t *testing.T) {
	s := newSite(t)
	stage(t, s.direct, 2)
	stage(t, dial(t, Config{Endpoint: s.direct.endpoint, Prefix: "prod/export"}), 2)
	if page, err := s.direct.List(t.Context(), "", "", "", 1000); err != nil || len(page.Objects) > 0 {
		t.Errorf("listed %v: %v", page, err)
	}
	if uploads, err := s.direct.ListUploads(t.Context(), ""); len(uploads) != 1 || uploads[0].Initiated.IsZero() {
		t.Errorf("uploads %v: %v", uploads, err)
	}
}

func TestRepeatedCompleteDeletesLeftovers(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	id, parts, _ := stage(t, s.direct, maxSources) // the last request deletes only their group
	s.inject(objstore.OpDelete, 0, googleError(403, "forbidden"))
	first, err := s.through.Complete(ctx, "key", id, parts, once)
	must(t, err)
	wantKind(t, s.through.Abort(ctx, "key", id), objstore.ErrDenied)
	if again, err := s.direct.Complete(ctx, "key", id, parts, once); again.ETag != first.ETag {
		t.Errorf("published %v and then %v: %v", first, again, err)
	}
	s.wantNames(t, "prod/key")
}

func TestLatePartIsFoundAndDeleted(t *testing.T) {
	s, ctx, late := newSite(t), t.Context(), &faultproxy.ApplyLate{}
	id, _, _ := stage(t, s.direct, 1)
	s.inject(objstore.OpPut, 1, late)
	_, err := s.through.UploadPart(ctx, "key", id, 2, strings.NewReader("x"), 1)
	wantKind(t, err, objstore.ErrAmbiguous)
	must(t, s.direct.Abort(ctx, "key", id))
	_, err = late.Release()
	must(t, err)
	if uploads, err := s.direct.ListUploads(ctx, ""); len(uploads) != 1 || uploads[0].ID != id {
		t.Fatalf("uploads %v: %v", uploads, err)
	}
	must(t, s.direct.Abort(ctx, "key", id))
	_, err = s.direct.UploadPart(ctx, "key", id, 3, strings.NewReader("x"), 1)
	wantKind(t, err, objstore.ErrNotFound)
	s.wantNames(t)
}

func TestAbortThatMissesTheGroupsStillPreventsCompletion(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	id, parts, _ := stage(t, s.direct, 40)
	listed, err := s.direct.listAll(ctx, call{}, uploadsDir)
	must(t, err)
	d := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "prod/key/compose") {
			wantKind(t, s.direct.deleteBatch(ctx, slices.Collect(maps.Keys(listed))), nil)
		}
		s.bucket.ServeHTTP(w, r)
	})
	_, err = d.Complete(ctx, "key", id, parts, once)
	wantKind(t, err, objstore.ErrNotFound)
	must(t, d.Abort(ctx, "key", id))
	s.wantNames(t)
}

func TestAbortDeletesNothingOutsideItsUpload(t *testing.T) {
	s := newSite(t)
	_, err := put(t.Context(), s.direct, once)
	must(t, err)
	s.inject(objstore.OpList, 1, faultproxy.Status{Code: 200, Body: `{"kind":"storage#objects","items":[{"name":"prod/key","generation":"7"}]}`})
	wantKind(t, s.through.Abort(t.Context(), "key", "id"), objstore.ErrCorrupt)
	s.wantNames(t, "prod/key")
}
