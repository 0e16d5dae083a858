package fsstore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
)

func mustGet[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestDownloadedFilesReadAsObjects(t *testing.T) {
	dir, body := t.TempDir(), []byte("0123456789")
	keys := []string{"a/B/c", "a/b.1", "a/b/c", "z"}
	for _, name := range append([]string{"a/not a key"}, keys...) {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, body, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	d := Downloaded(dir)
	var listed []string
	for page := (objstore.Page{}); len(listed) == 0 || page.Next != ""; {
		page = mustGet(d.List(t.Context(), "", "", page.Next, 1))
		listed = append(listed, page.Objects[0].Key)
	}
	if !slices.Equal(listed, keys) {
		t.Errorf("listed %q", listed)
	}
	r, info, err := d.Get(t.Context(), "a/B/c", objstore.Suffix(3), "")
	got := mustGet(io.ReadAll(mustGet(r, err)))
	if err := r.Close(); err != nil || !bytes.Equal(got, body[7:]) || info.Size != 10 {
		t.Errorf("read %q of %+v: %v", got, info, err)
	}
	for key, want := range map[string]error{"a/b": objstore.ErrNotFound, "y": objstore.ErrNotFound, "../z": objstore.ErrInvalid} {
		if _, err := d.Head(t.Context(), key); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", key, err, want)
		}
	}
}

func FuzzUploadedFile(f *testing.F) {
	f.Add(uploadedPath("a/B/"+strings.Repeat("C", 150))+"@", mustGet(record{meta: map[string]string{"a": "b"}}.tail()))
	f.Add("@locks/00", []byte{})
	f.Fuzz(func(t *testing.T, path string, file []byte) {
		if objstore.CheckKey(path) == nil {
			if key, ok := keyOfUploaded(uploadedPath(path) + "@"); !ok || key != path {
				t.Errorf("the key %q became %q", path, key)
			}
		}
		if key, ok := keyOfUploaded(path); ok && uploadedPath(key)+"@" != path {
			t.Errorf("%q is not the file of %q", path, key)
		}
		if r, err := parseEnd(file, int64(len(file))); err == nil && (r.size < 0 || r.size > int64(len(file)-footerSize)) {
			t.Errorf("a body of %d bytes in a file of %d", r.size, len(file))
		}
	})
}
