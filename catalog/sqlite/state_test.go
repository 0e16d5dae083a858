package sqlite

import (
	"errors"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/strandline/strandline/catalog"
)

// A reader works before and after the state table appears, and the schema version stays at
// the one that released builds accept.
func TestStateUpgrade(t *testing.T) {
	ctx, path := t.Context(), filepath.Join(t.TempDir(), "catalog.db")
	writer := openAt(t, path, nil)
	reader, err := Open(ctx, Options{Path: path, ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := reader.GetState(ctx, "k"); !errors.Is(err, catalog.ErrNotFound) {
		t.Errorf("before the upgrade: %v", err)
	}
	// The conflict also rolls back the creation of the table.
	if _, err := writer.UpdateState(ctx, catalog.StateChange{Key: "k", Expect: 7}); !errors.Is(err, catalog.ErrConflict) {
		t.Errorf("wrong version: %v", err)
	}
	if _, err := writer.UpdateState(ctx, catalog.StateChange{Key: "k"}); err != nil {
		t.Error(err)
	}
	if _, err := reader.GetState(ctx, "k"); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}
	var version int
	err = reader.read(ctx, "version", func(t *tx) (err error) {
		version, err = t.c.userVersion(ctx)
		return err
	})
	if err = errors.Join(err, reader.Close()); err != nil || version != 4 {
		t.Errorf("schema %d, %v", version, err)
	}
}

func TestUnpagedStateListing(t *testing.T) {
	d := openAt(t, filepath.Join(t.TempDir(), "catalog.db"), nil)
	changes := make([]catalog.StateChange, catalog.MaxPage+1)
	for i := range changes {
		changes[i].Key = "p/" + strconv.Itoa(i)
	}
	for _, batch := range [][]catalog.StateChange{changes[:1], changes[1:]} {
		if _, err := d.UpdateState(t.Context(), batch...); err != nil {
			t.Fatal(err)
		}
	}
	for limit, want := range map[int]int{0: catalog.MaxPage, catalog.Unpaged: len(changes)} {
		page, err := d.ListState(t.Context(), "p/", "", limit)
		if err != nil || len(page.Records) != want || page.More != (want < len(changes)) {
			t.Errorf("limit %d: %d records, more %t, error %v", limit, len(page.Records), page.More, err)
		}
	}
}
