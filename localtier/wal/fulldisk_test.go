package wal_test

import (
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/segment"
)

func TestSealAndCheckpointUseTheLastBlock(t *testing.T) {
	for _, file := range []string{segment.IndexFile, segment.LockFile} {
		fsys := powercut.New()
		l := fresh(t, fsys)
		at := mustPut(t, l, "a")
		path, block := filepath.Join(shardDir, file), make([]byte, 4096)
		mustWrite(t, fsys, path, block)
		fsys.SetFree(0)
		if err := l.Checkpoint(t.Context(), at); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		mustWrite(t, fsys, path, block)
		fsys.SetFree(0)
		mustSeal(t, l)
		mustClose(t, l)
	}
}
