package cli

import (
	"path/filepath"
	"testing"
)

func TestMinAckSurvivesARebuild(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tier := []string{"--catalog", "sqlite://" + filepath.Join(dir, "lost.db"), "--store", "standard=file://" + filepath.Join(dir, "bucket")}
	direct := func(args ...string) result {
		t.Helper()
		return cli(t, "", with(args, tier...)...)
	}
	direct("topology", "set", "--shards", "1").want(t, exitOK)
	direct("min-ack", "all", "--yes").want(t, exitUsage, "mirrored")
	direct("min-ack", "shared").want(t, exitUsage, "--yes")
	direct("min-ack").want(t, exitOK, "is local")
	direct("min-ack", "mirrored", "--yes").want(t, exitOK, "mirror enable")
	for _, level := range []string{"mirrored", "local", "shared"} {
		direct("min-ack", level, "--yes").want(t, exitOK, "is "+level)
		tier[1] = "sqlite://" + filepath.Join(dir, level+".db")
		direct("rebuild", "--yes", "--assume-stopped").want(t, exitOK)
		direct("min-ack", "--json").want(t, exitOK, `"min_ack": "`+level)
	}
	direct("status").want(t, exitOK, "acknowledgement is shared")

	writer := startWriter(t, tier, filepath.Join(dir, "disk"), "--segment-age", "1h", "--ack", "local")
	cli(t, "row\n", "append", "s", "--ack", "local", "--server", writer.url).want(t, exitOK)
	if slots, _ := filepath.Glob(filepath.Join(dir, "bucket", "seg", "00000004.*")); len(slots) == 0 {
		t.Error("the append returned before its upload")
	}
}
