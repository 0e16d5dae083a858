package main

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/sqlite"
)

// exhaustDisk takes all free space of a mountSmall of at most 16 MiB.
func exhaustDisk(t *testing.T, dir string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "filler"), make([]byte, 16<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
}

func TestUpPublishesWithItsCatalogOnAFullDisk(t *testing.T) {
	dir, bucket := mountSmall(t, "16m"), filepath.Join(t.TempDir(), "bucket")
	store := []string{"--store", "standard=file://" + bucket}
	flags := with(store, "--shards", "1", "--min-free-disk", "1MiB", "--preallocate", "off", "--segment-age", "1h")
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
