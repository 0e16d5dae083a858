package cli

import (
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestMirrorOnSQLite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tier := []string{"--catalog", "sqlite://" + filepath.Join(dir, "catalog.db"), "--store", "standard=file://" + filepath.Join(dir, "bucket")}
	writer := startWriter(t, tier, filepath.Join(dir, "disk"), "--segment-age", "1h")
	cli(t, "", with([]string{"mirror", "enable", "--yes"}, tier...)...).want(t, exitFailed, "PostgreSQL")
	cli(t, "", with([]string{"mirror", "disable"}, tier...)...).want(t, exitOK, "already disabled")
	cli(t, "", with([]string{"mirror", "status", "--json"}, tier...)...).want(t, exitOK, `"enabled": false`)

	// The rows are in the bucket when the command returns.
	cli(t, `{"k":"a"}`+"\n"+`{"k":"b"}`, "append", "--key-field", "k", "--ack", "mirrored", "--server", writer.url).want(t, exitOK, "2 streams")
	cli(t, "", with([]string{"cat", "b"}, tier...)...).want(t, exitOK, `{"k":"b"}`)
}

func TestMirrorAsksFirst(t *testing.T) {
	if testing.Short() {
		t.Skip("needs PostgreSQL")
	}
	t.Parallel()
	dir := t.TempDir()
	tier := []string{"--catalog", pgserver.NewDatabase(t), "--store", "standard=file://" + filepath.Join(dir, "bucket")}
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, exitOK)
	mirror := func(input string, args ...string) result {
		t.Helper()
		return cli(t, input, with(with([]string{"mirror"}, args...), tier...)...)
	}
	mirror("", "disable", "--yes").want(t, exitOK)
	mirror("", "disable").want(t, exitOK, "already disabled")
	mirror("", "enable").want(t, exitUsage, "synchronous standby", "--yes")
	mirror("", "status").want(t, exitOK, "is disabled")
	mirror("y\n", "enable", "--json").want(t, exitOK, `"changed": true`)
	mirror("", "enable").want(t, exitOK, "already enabled")
	mirror("", "enable", "--min-ack", "mirrored", "--yes").want(t, exitOK)
	mirror("n\n", "disable").want(t, exitUsage, "--yes")
	mirror("", "status").want(t, exitOK, "is enabled", "no synchronous standby")
	cli(t, "", with([]string{"status"}, tier...)...).want(t, exitOK, "Mirroring is on", "acknowledgement is mirrored")
	mirror("", "disable", "--yes", "--json").want(t, exitOK, `"enabled": false`, `"changed": true`)
	cli(t, "", with([]string{"events"}, tier...)...).want(t, exitOK, "enabled", "disabled")
}
