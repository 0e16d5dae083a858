package strandline_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/localtier"
)

func TestErrorsUseLibraryTerms(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	check := func(err, kind error, want string) {
		t.Helper()
		if err == nil || kind != nil && !errors.Is(err, kind) || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %v naming %q", err, kind, want)
		}
		for _, term := range []string{" --", "strandline up", "http://embedded", `{"below"`, "()"} {
			if strings.Contains(err.Error(), term) {
				t.Errorf("%q appears in: %v", term, err)
			}
		}
	}
	opening := func(o strandline.Options) error {
		_, err := strandline.Open(ctx, o)
		return err
	}
	check(opening(strandline.Options{Dir: t.TempDir(), Stores: []string{"foo"}}), nil, "Options.Stores")
	check(opening(strandline.Options{Dir: filepath.Join(dir, "missing"), ReadOnly: true}), nil, "Options.ReadOnly")
	check(opening(strandline.Options{Dir: dir, ReadOnly: true}), nil, "Options.ReadOnly")

	db := open(t, strandline.Options{Dir: dir, Shards: 1})
	second := strandline.Options{Dir: t.TempDir(), Stores: []string{"file://" + dir + "/bucket"}, Catalog: "sqlite://" + dir + "/catalog.db"}
	check(opening(second), localtier.ErrHeld, "embedded")
	other := t.TempDir()
	noError(t, open(t, strandline.Options{Dir: other}).Close())
	check(opening(strandline.Options{Dir: other, Stores: second.Stores}), nil, "Options.Catalog")
	check(opening(strandline.Options{Dir: other, CatalogSchema: "logs"}), nil, "Options.CatalogSchema")
	_, err := db.Append(ctx, "s", []byte("a"))
	noError(t, err)
	check(db.Trim(ctx, "s", ""), client.ErrInvalid, "Row.Position")
	noError(t, db.Close())
	check(db.Flush(ctx), strandline.ErrClosed, "flush")
}
