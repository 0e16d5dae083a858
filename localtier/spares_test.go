package localtier

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestSpareFilesAreBoundedPerWriter(t *testing.T) {
	const shards = 5
	w := newWorld(t, shards)
	a := w.open("a")
	defer w.mustClose(a)
	for n := range segment.Shard(shards) {
		w.mustAppend(a, streamOf(t, n, shards), AckShared, strings.Repeat("x", 1<<20), "newest")
		a.shards[n].housekeep(t.Context())
	}
	files, err := filepath.Glob(filepath.Join(w.root, "a", "*", "spare-*"))
	noError(t, err)
	if len(files) != spareShards || a.shards[shards-1].wal.Spares() != 1 {
		t.Errorf("spare files %v, want one in each of the last %d shards", files, spareShards)
	}
}
