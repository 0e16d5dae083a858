package sqlite

import (
	"path/filepath"
	"testing"

	driver "modernc.org/sqlite"
)

func TestSmallCommitsDoNotKeepOldPagesCached(t *testing.T) {
	db, err := Open(t.Context(), Options{Path: filepath.Join(t.TempDir(), "catalog.db"), Create: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	write := func(fn func(*tx) error) {
		t.Helper()
		if err := db.write(t.Context(), "test", fn); err != nil {
			t.Fatal(err)
		}
	}
	cached := func() (bytes int) {
		write(func(x *tx) error {
			return x.c.raw.Raw(func(c any) (err error) {
				bytes, _, err = c.(driver.DBStatus).Status(driver.DBStatusCacheUsed, false)
				return err
			})
		})
		return bytes
	}
	write(func(x *tx) error { return x.exec("CREATE TABLE old AS SELECT zeroblob(4000000)") })
	before := cached()
	for range emptyCacheEvery {
		write(func(*tx) error { return nil })
	}
	if after := cached(); after > before/4 {
		t.Errorf("the cache had %d bytes, and still has %d", before, after)
	}
}
