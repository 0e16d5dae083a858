package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAuditorRepairsTheJournalGapThatFsckReports(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(args ...string) []string { return with(args, "--dir", dir) }
	up := startUp(t, dir, "--shards", "1")
	for _, stream := range []string{"a", "b"} {
		cli(t, "row\n", "append", stream, "--server", up.url).want(t, exitOK)
	}
	cli(t, "", "rm", "a", "--yes", "--server", up.url).want(t, exitOK)
	up.end(t)
	entries, err := filepath.Glob(filepath.Join(dir, "bucket", "meta", "journal", "*.00000000*.00000000*"))
	stopOnError(t, err)
	for _, entry := range entries {
		stopOnError(t, os.Remove(entry))
	}

	cli(t, "", in("fsck")...).want(t, exitDamage, "meta/journal/", "auditor --once")
	cli(t, "", in("auditor", "--once", "--linger", "0s")...).want(t, exitOK)
	cli(t, "", in("fsck", "--allow-garbage")...).want(t, exitOK)
}
