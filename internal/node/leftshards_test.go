package node

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// TestServedByAnother: it is the lock that tells. A number in its file may be that of a process
// that is dead and not yet buried, or of another one by now.
func TestServedByAnother(t *testing.T) {
	dir := t.TempDir()
	if servedByAnother(dir) {
		t.Error("nobody was ever there")
	}
	zombie := exec.Command("true")
	if err := zombie.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = zombie.Wait() }() // not before: it stays a zombie until then
	name := filepath.Join(dir, segment.LockFile)
	for what, pid := range map[string]int{"a zombie": zombie.Process.Pid, "another process": os.Getppid()} {
		if err := os.WriteFile(name, []byte(strconv.Itoa(pid)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if servedByAnother(dir) {
			t.Errorf("by %s", what)
		}
	}
	loop := filepath.Join(t.TempDir(), segment.LockFile)
	if err := os.Symlink(loop, loop); err != nil {
		t.Fatal(err)
	}
	if servedByAnother(filepath.Dir(loop)) {
		t.Error("nobody can tell, so nobody is known to")
	}
	lock, err := wal.OSFS(false).Lock(name)
	if err != nil {
		t.Fatal(err)
	}
	if !servedByAnother(dir) {
		t.Error("its lock is held")
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
}
