package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/realstore"
)

func TestMoveRefusesABackupAndPassesItsOwnCheck(t *testing.T) {
	t.Parallel()
	dir, vault, moved := t.TempDir(), "file://"+t.TempDir(), "file://"+t.TempDir()
	appendOnce(t, "first", "--dir", dir)
	cli(t, "", "backup", "run", "--dir", dir, "--to", vault).want(t, exitOK)
	cli(t, "", "migrate-bucket", "--live", "--dir", dir, "--to", vault+"/data/inner").want(t, exitUsage, "inside the backup")

	cli(t, "", "auditor", "--once", "--settle-age", "0s", "--dir", dir).want(t, exitOK)
	cli(t, "", "rm", "Orders", "--dir", dir).want(t, exitOK)
	cli(t, "", "auditor", "--once", "--settle-age", "0s", "--gc-max-age", "0s", "--dir", dir).want(t, exitOK)
	cli(t, "", "migrate-bucket", "--live", "--dir", dir, "--to", moved).want(t, exitOK, "strandline fsck --deep --allow-garbage passes")
	fsck := []string{"fsck", "--dir", dir, "--store", "standard=" + moved, "--deep"}
	cli(t, "", fsck...).want(t, exitFailed, "pending")
	cli(t, "", with(fsck, "--allow-garbage")...).want(t, exitOK)
}

func TestLiveMoveToS3AndBack(t *testing.T) {
	t.Parallel()
	s := realstore.Own(t, realstore.KindMinio, false)
	dir := t.TempDir()
	at := func(bucket string, args ...string) []string {
		return with(args, "--dir", dir, "--store", "standard="+bucket)
	}
	current, rows := "file://"+filepath.Join(dir, "bucket"), "first\n"
	appendOnce(t, "first", "--dir", dir)
	cli(t, "", at(current, "migrate-bucket", "--live")...).want(t, exitUsage, "--to")
	cli(t, "", at(current, "migrate-bucket", "--cancel")...).want(t, exitOK, "is open")

	for _, next := range []string{"minio://" + s.Endpoint + "/" + s.NewBucket(t) + "?tls=false", "file://" + t.TempDir()} {
		if bucket, isRemote := strings.CutSuffix(current, "?tls=false"); isRemote {
			cli(t, "", at(current, "migrate-bucket", "--live", "--to", bucket+"/inner?tls=false")...).want(t, exitUsage, "inside the old bucket")
		}
		w := start(t, at(current, "writer")...)
		migrate, done := at(current, "migrate-bucket", "--live", "--to", next), make(chan result, 1)
		go func() { done <- cli(t, "", migrate...) }()
		cli(t, "more\n", "append", "Orders", "--server", w.url).want(t, exitOK)
		rows += "more\n"
		w.end(t)
		(<-done).want(t, exitOK, next)

		cli(t, "", migrate...).want(t, exitOK, "0 objects")
		cli(t, "", at(current, "cat", "Orders")...).want(t, exitFailed, "moved to")
		cli(t, "", at(current, "rebuild", "--yes", "--force")...).want(t, exitFailed, "moved to")
		cli(t, "", at(next, "cat", "Orders")...).want(t, exitOK, rows)
		cli(t, "", at(next, "fsck", "--deep")...).want(t, exitOK)
		current = next
	}
}
