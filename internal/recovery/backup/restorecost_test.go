package backup_test

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// countStreamRequests counts the requests that name a stream object or its copy.
func countStreamRequests(store *objstore.Store, requests *atomic.Int64) *objstore.Store {
	return storeOn(faultstore.Wrap(store.Driver(), func(c faultstore.Call) faultstore.Fault {
		if strings.HasPrefix(strings.TrimPrefix(c.Key, backup.DataPrefix), segment.ObjPrefix) {
			requests.Add(1)
		}
		return faultstore.Fault{}
	}))
}

func TestRestoreRequestsPerObject(t *testing.T) {
	const objects = 4
	var vault *objstore.Store
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a", "b", "c", "d")
		s.drain(&s.Node)
		s.backUp()
		vault = s.vault.Store
	})
	restore := func(dir string, perObject int64) {
		t.Helper()
		var requests atomic.Int64
		from := &backup.Destination{Store: countStreamRequests(vault, &requests)}
		to := homeIn(countStreamRequests(emptyStore("new"), &requests))
		cfg := node.Config{Stores: []string{"standard=file://" + dir}, Catalog: "sqlite://" + filepath.Join(dir, "catalog.db")}
		r := got(backup.RestoreIntoBuckets(from, t.Context(), cfg, to.classes, backup.RestoreRequest{}))
		if !r.Verified || r.Rows != objects || requests.Load() != objects*perObject {
			t.Errorf("got %d requests, want %d: %+v", requests.Load(), objects*perObject, r.Report)
		}
	}
	restore(t.TempDir(), 2) // one GET and one PUT

	dir := t.TempDir()
	t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
	restore(dir, 3) // the rebuild reads each footer from the bucket
}
