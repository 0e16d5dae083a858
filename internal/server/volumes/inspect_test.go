package volumes

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/lostrows"
)

func TestVolumeWithACopyOfAKeptSlotIsKept(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{lostrows.CopyDir + "/slot": {Data: []byte("rows")}}); err != nil {
		t.Fatal(err)
	}
	if verdict, reason := inspect(t.Context(), memory.New(memory.Options{}), dir); verdict != Keep {
		t.Errorf("got %s: %s", verdict, reason)
	}
}
