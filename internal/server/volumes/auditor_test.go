package volumes

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/node"
)

func TestRestartedAuditorIsCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cat := memory.New(memory.Options{})
		start := func(dir, id string, want int) func() {
			t.Helper()
			end := BeginAuditor(t.Context(), &node.Node{Catalog: cat, Dir: dir}, id)
			time.Sleep(time.Millisecond)
			if live, err := cat.RegisterAuditor(t.Context(), id, time.Hour); live != want || err != nil {
				t.Fatalf("%s counts %d auditors (%v), want %d", id, live, err, want)
			}
			return func() { end(t.Context()) }
		}
		live, crashed := t.TempDir(), t.TempDir()
		defer start(live, "killed", 1)()
		if err := os.CopyFS(crashed, os.DirFS(live)); err != nil { // a copy has no locks
			t.Fatal(err)
		}
		end := start(crashed, "restarted", 1)
		start(crashed, "second", 2)()
		end()
		start(t.TempDir(), "elsewhere", 1)()
		if left, err := os.ReadDir(crashed); len(left) > 0 || err != nil {
			t.Errorf("left behind: %v, %v", left, err)
		}
	})
}
