package sqlite

import (
	"errors"
	"path/filepath"
	"testing"
)

func TestFullFsync(t *testing.T) {
	for _, want := range []bool{false, true} {
		d, err := Open(t.Context(), Options{Path: filepath.Join(t.TempDir(), "catalog.db"), Create: true, FullFsync: want})
		if err != nil {
			t.Fatal(err)
		}
		var got bool
		err = d.writer.c.raw.QueryRowContext(t.Context(), "PRAGMA fullfsync").Scan(&got)
		if err := errors.Join(err, d.Close()); err != nil || got != want {
			t.Errorf("fullfsync = %t, %v; want %t", got, err, want)
		}
	}
}
