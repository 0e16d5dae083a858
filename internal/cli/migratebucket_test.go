package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/realstore"
)

// copyFilesOnly copies a directory as object storage sync tools do: no empty directories, modes or times.
func copyFilesOnly(t *testing.T, from string) string {
	t.Helper()
	to := t.TempDir()
	err := fs.WalkDir(os.DirFS(from), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		body, err := os.ReadFile(filepath.Join(from, path))
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Join(to, filepath.Dir(path)), 0o700); err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, path), body, 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
	return to
}

// appendOnce starts a writer, appends one row to the stream Orders and stops it.
func appendOnce(t *testing.T, row string, location ...string) {
	t.Helper()
	w := start(t, with([]string{"writer"}, location...)...)
	cli(t, row+"\n", "append", "Orders", "--server", w.url).want(t, exitOK)
	w.end(t)
}

// damageSlots truncates the slots of a directory bucket, and returns a function that restores them.
func damageSlots(t *testing.T, bucket string) (restore func()) {
	t.Helper()
	saved := map[string][]byte{}
	err := filepath.WalkDir(filepath.Join(bucket, "seg"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if saved[path], err = os.ReadFile(path); err != nil {
			return err
		}
		return os.Truncate(path, 1)
	})
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		for path, body := range saved {
			if err := os.WriteFile(strings.Replace(path, bucket, movedOr(bucket), 1), body, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func movedOr(bucket string) string {
	if _, err := os.Stat(bucket); err != nil {
		return bucket + ".migrated"
	}
	return bucket
}

func TestGrowFromADirectoryToS3(t *testing.T) {
	t.Parallel()
	s := realstore.Own(t, realstore.KindMinio, false)
	target := "minio://" + s.Endpoint + "/" + s.NewBucket(t) + "/logs?tls=false&sse=AES256"
	original := t.TempDir()
	appendOnce(t, "one", "--dir", original)
	cli(t, "", "auditor", "--once", "--linger", "0s", "--settle-age", "0s", "--dir", original).want(t, exitOK)

	dir := copyFilesOnly(t, original)
	cli(t, "", "cat", "Orders", "--dir", dir).want(t, exitOK, "one\n")
	appendOnce(t, "two", "--dir", dir)
	relayKey := storeRelayObject(t, filepath.Join(dir, "bucket"))
	migrate := []string{"migrate-bucket", "--dir", dir, "--to", target}
	w := start(t, "writer", "--dir", dir)
	cli(t, "", migrate...).want(t, exitFenced, "stop it first", "start and stop")
	w.end(t)
	cli(t, "", "migrate-bucket", "--dir", dir).want(t, exitUsage, "--to")

	// After an interrupted migration, neither bucket opens.
	moved := []string{"--dir", dir, "--store", "standard=" + target}
	restore := damageSlots(t, filepath.Join(dir, "bucket"))
	cli(t, "", migrate...).want(t, exitDamage, "run the command again")
	cli(t, "", with([]string{"cat", "Orders"}, moved...)...).want(t, exitFailed, "deployment ID")
	cli(t, "", "up", "--http", "127.0.0.1:0", "--dir", dir).want(t, exitFailed, "--store")
	restore()
	cli(t, "", migrate...).want(t, exitOK, "bucket.migrated")
	if r := cli(t, "", with([]string{"explain", relayKey}, moved...)...); !strings.Contains(r.err, "not in any bucket") {
		t.Errorf("the relay object was copied: %s%s", r.out, r.err)
	}

	appendOnce(t, "three", moved...)
	cli(t, "", migrate...).want(t, exitOK, "0 objects")
	cli(t, "", "migrate-bucket", "--dir", original, "--to", target).want(t, exitFailed, "empty bucket")
	cli(t, "", with([]string{"auditor", "--once", "--linger", "0s", "--settle-age", "0s"}, moved...)...).want(t, exitOK)
	cli(t, "", with([]string{"cat", "Orders"}, moved...)...).want(t, exitOK, "one\ntwo\nthree\n")
	cli(t, "", with([]string{"fsck", "--deep"}, moved...)...).want(t, exitOK)

	t.Run("and to PostgreSQL", func(t *testing.T) {
		shared := with(moved, "--catalog", pgserver.NewDatabase(t))
		cli(t, "", with([]string{"rebuild", "--yes", "--assume-stopped"}, shared...)...).want(t, exitOK)
		appendOnce(t, "four", shared...)
		cli(t, "", with([]string{"cat", "Orders"}, shared...)...).want(t, exitOK, "one\ntwo\nthree\nfour\n")
	})
}

func TestOutdatedBucketIsRefused(t *testing.T) {
	t.Parallel()
	s := realstore.Own(t, realstore.KindMinio, false)
	newTarget := func() string { return "minio://" + s.Endpoint + "/" + s.NewBucket(t) + "?tls=false" }
	dir := t.TempDir()
	bucket := filepath.Join(dir, "bucket")
	migrate := func(to string) result { return cli(t, "", "migrate-bucket", "--dir", dir, "--to", to) }
	appendOnce(t, "one", "--dir", dir)

	// Going back works until the new bucket is written to.
	migrate(newTarget()).want(t, exitOK)
	stopOnError(t, os.Rename(bucket+".migrated", bucket))
	appendOnce(t, "two", "--dir", dir)

	first, second := newTarget(), newTarget()
	migrate(first).want(t, exitOK)
	moved := []string{"--dir", dir, "--store", "standard=" + first}
	appendOnce(t, "three", moved...)
	migrate(second).want(t, exitFailed, "outdated", "--store")

	stopOnError(t, os.Rename(bucket+".migrated", bucket))
	refused := func() {
		t.Helper()
		migrate(second).want(t, exitFailed, "outdated", "--store")
		cli(t, "", "auditor", "--once", "--dir", dir).want(t, exitFailed, "outdated", "--store")
		if !t.Failed() { // otherwise it would keep running
			cli(t, "", "up", "--http", "127.0.0.1:0", "--dir", dir).want(t, exitFailed, "outdated", "--store")
		}
	}
	refused()
	cli(t, "", with([]string{"auditor", "--once", "--linger", "0s", "--settle-age", "0s"}, moved...)...).want(t, exitOK)
	refused()
	cli(t, "", with([]string{"cat", "Orders"}, moved...)...).want(t, exitOK, "one\ntwo\nthree\n")

	t.Run("a lost slot prevents a migration but not a start", func(t *testing.T) {
		dir := t.TempDir()
		appendOnce(t, "one", "--dir", dir)
		stopOnError(t, os.RemoveAll(filepath.Join(dir, "bucket", "seg")))
		cli(t, "", "migrate-bucket", "--dir", dir, "--to", second).want(t, exitFailed, "lacks seg/", "fsck")
		startUp(t, dir).end(t)
	})
}
