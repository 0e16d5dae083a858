//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// printed returns the arguments of a command that a result advises.
func (r result) printed(t *testing.T, pattern string) []string {
	t.Helper()
	match := regexp.MustCompile(`strandline (` + pattern + `)`).FindStringSubmatch(r.out + r.err)
	if match == nil {
		t.Fatalf("no command matches %q in %+v", pattern, r)
	}
	return strings.Fields(match[1])
}

const firstSlotKey = "seg/00000001.00000000.0000000000000001"

func copyOfFirstSlot(t *testing.T, vault string) (file string) {
	t.Helper()
	files, err := filepath.Glob(strings.TrimPrefix(vault, "file://") + "/data/" + firstSlotKey + ".*")
	stopOnError(t, err)
	if len(files) != 1 {
		t.Fatalf("the backup has the copies %q", files)
	}
	return files[0]
}

func (s *rebuildSite) wantBothRows() {
	s.t.Helper()
	for _, stream := range []string{"a", "b"} {
		s.run("cat", stream).wantOut(s.t, "row")
	}
}

func TestRemediesForAMissingObject(t *testing.T) {
	t.Parallel()
	const slot = "/" + firstSlotKey + "@"
	s := newRebuildSite(t, "", "bucket")
	copied := copyOfFirstSlot(t, s.backUp())
	putBack := func() {
		body, err := os.ReadFile(copied)
		stopOnError(t, err)
		stopOnError(t, os.WriteFile(s.dir+"/bucket"+slot, body, 0o600))
	}
	stopOnError(t, os.Remove(s.dir+"/bucket"+slot))
	s.run("fsck").want(t, exitDamage, "restore it from a replica or backup")
	putBack()
	s.run("fsck", "--deep").want(t, exitOK)

	stopOnError(t, os.Remove(s.dir+"/bucket"+slot))
	s.rebuild().want(t, exitDamage, "put them back and rebuild again")
	putBack()
	s.run("fsck").want(t, exitDamage, "rebuild")
	s.run("auditor", "--once", "--sweep") // a running auditor must not take the only copy meanwhile
	s.rebuild().want(t, exitOK)
	s.wantBothRows()
}

func TestRemediesForADamagedBackup(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	vault := s.backUp()
	damaged := copyOfFirstSlot(t, vault)
	stopOnError(t, os.Truncate(damaged, 10))
	partial := newRestoreTarget(t)
	refused := partial.run("backup", "restore", vault)
	cli(t, "", refused.printed(t, `backup verify [^,]*`)...).want(t, exitDamage, "data/seg/")
	partial.run("backup", "restore", vault, "--skip-damaged").want(t, exitDamage)
	partial.run("cat", "b").wantOut(t, "row")

	stopOnError(t, os.Remove(damaged)) // the guide's repair
	cli(t, "", "backup", "run", "--store", s.store, "--to", vault).want(t, exitOK)
	whole := newRestoreTarget(t)
	whole.run("backup", "restore", vault).want(t, exitOK)
	whole.wantBothRows()
}
