package cli

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/sqlite"
)

// exhaustDisk takes all free space of a mountSmall of at most 40 MiB.
func exhaustDisk(t *testing.T, dir string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "filler"), make([]byte, 40<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
}

func TestUpPublishesWithItsCatalogOnAFullDisk(t *testing.T) {
	dir, bucket := mountSmall(t, "16m"), filepath.Join(t.TempDir(), "bucket")
	store := []string{"--store", "standard=file://" + bucket}
	flags := with(store, "--shards", "1", "--min-free-disk", "1MiB", "--preallocate", "off", "--segment-age", "1h", "--ack", "local")
	up := startUp(t, dir, with(flags, "--shutdown-timeout", "200ms")...)
	cli(t, "row\n", "append", "s", "--server", up.url).want(t, exitOK)
	stopOnError(t, os.Rename(bucket, bucket+".away"))
	up.stop()
	code := <-up.done
	if up.done = nil; code == exitOK {
		t.Fatal("the row was published without a bucket")
	}
	stopOnError(t, os.Rename(bucket+".away", bucket))

	exhaustDisk(t, dir)
	startUp(t, dir, flags...).end(t)
	stopOnError(t, resizeMount(dir, "32m"))
	cli(t, "", with([]string{"cat", "s", "--dir", dir}, store...)...).want(t, exitOK, "row\n")
}

func TestUpPublishesAfterACrashOnItsFullDisk(t *testing.T) {
	t.Parallel()
	dir := mountSmall(t, "40m")
	flags := []string{"--min-free-disk", "4MiB", "--segment-age", "1h"}
	up := startChild(t, buildBinary(t), dir, flags...)
	var rows strings.Builder
	for rows.Len() < 5<<20 {
		for range 40 {
			rows.WriteString(rand.Text())
		}
		rows.WriteByte('\n')
	}
	cli(t, rows.String(), "append", "s", "--server", up.url).want(t, exitOK)
	exhaustDisk(t, dir)
	_ = up.kill() // returns the signal
	if f, err := os.OpenFile(filepath.Join(dir, "filler"), os.O_WRONLY|os.O_APPEND, 0); err == nil {
		_, _ = f.Write(make([]byte, 40<<20)) // takes what the crash freed
		stopOnError(t, f.Close())
	}

	startUp(t, dir, flags...).end(t)
	if got := cli(t, "", "cat", "s", "--dir", dir); got.out != rows.String() {
		t.Errorf("read %d of %d bytes: %s", len(got.out), rows.Len(), got.err)
	}
}

func TestCatalogUpdatesDoNotUseUpTheReserve(t *testing.T) {
	dir := mountSmall(t, "4m")
	db, err := sqlite.Open(t.Context(), sqlite.Options{Path: filepath.Join(dir, "catalog.db"), Create: true, ReserveBytes: 512 << 10})
	stopOnError(t, err)
	defer func() { stopOnError(t, db.Close()) }()
	exhaustDisk(t, dir)
	for range 200 { // each logs several pages
		stopOnError(t, db.Arm(t.Context(), catalog.DutySweep, "id", "", 0))
	}
}
