package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/selftest/livecopy"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/volumes"
)

func volumeID(t *testing.T, disk string) string {
	t.Helper()
	id, err := os.ReadFile(filepath.Join(disk, volumes.IDFile))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(id))
}

// volumeOf is what status reports about a disk; zero if it is not listed.
func volumeOf(t *testing.T, tier []string, disk string) health.Volume {
	t.Helper()
	r := cli(t, "", with([]string{"status", "--json", "--no-objects"}, tier...)...)
	r.want(t, exitOK)
	var st health.Status
	if err := json.Unmarshal([]byte(r.out), &st); err != nil {
		t.Fatal(err)
	}
	for _, v := range st.Volumes {
		if v.ID == volumeID(t, disk) {
			return v
		}
	}
	return health.Volume{}
}

func wantVolume(t *testing.T, tier []string, disk string, want volumes.Verdict) {
	t.Helper()
	if v := volumeOf(t, tier, disk); v.Verdict != want || v.SafeToDelete != (want == volumes.Safe) {
		t.Fatalf("want the verdict %q: %+v", want, v)
	}
}

func TestVolumeIsSafeOnlyWhileItsWriterIsStopped(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"automatic": nil, "static": {"--shards", "0"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tier, disk := shared(t), t.TempDir()
			inUse := func() bool { return volumeOf(t, tier, disk).Verdict == volumes.InUse }
			cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, exitOK)
			for range 2 {
				w := startWriter(t, tier, disk, args...)
				cli(t, "row", "append", "s", "--server", w.url).want(t, exitOK)
				eventually(t, "the volume is in use", inUse)
				if second := cli(t, "", with(with([]string{"writer", "--dir", disk, "--http", "127.0.0.1:0"}, tier...), args...)...); second.code == exitOK {
					t.Fatal("a second writer ran on the directory")
				}
				eventually(t, "the volume is still in use", inUse)
				w.end(t)
				wantVolume(t, tier, disk, volumes.Safe)
			}
			cli(t, "", with([]string{"status"}, tier...)...).want(t, exitOK, "SAFE TO DELETE", volumeID(t, disk)+"  yes")

			start(t, with([]string{"up", "--dir", disk}, tier...)...).end(t)
			wantVolume(t, tier, disk, "")
		})
	}
}

func TestVolumeWithStrandedRowsIsKept(t *testing.T) {
	t.Parallel()
	d := failOver(t)
	restart := func() {
		d.cli(t, "writer", "--shards", "0", "--dir", d.disk, "--http", "127.0.0.1:0").want(t, exitFenced)
	}
	// The new owner's rows take the positions of the stranded ones.
	for _, stream := range []string{"carol", "dave"} {
		cli(t, "1\n2\n", "append", stream, "--ack", "shared", "--server", d.newOwner).want(t, exitOK)
	}
	cli(t, "", "rm", "alice", "--server", d.newOwner).want(t, exitOK)
	wantVolume(t, d.tier, d.disk, volumes.Keep)
	restart() // quarantines them
	wantVolume(t, d.tier, d.disk, volumes.Keep)

	stopped := volumeOf(t, d.tier, d.disk).Stopped
	d.cli(t, "salvage", "--all", "--dir", d.disk).want(t, exitOK, "skipped: 1 row")
	if v := volumeOf(t, d.tier, d.disk); v.Verdict != volumes.Keep || strings.Contains(v.Reason, "strandline salvage") || !v.Stopped.Equal(stopped) {
		t.Errorf("after the salvage of a writer that stopped at %v: %+v", stopped, v)
	} else if !strings.Contains(v.Reason, "can be live: salvage --include-deleted") {
		t.Errorf("the advice does not warn of live rows: %s", v.Reason)
	}
	restart()
	wantVolume(t, d.tier, d.disk, volumes.Keep)

	d.cli(t, "salvage", "--all", "--include-deleted", "--dir", d.disk).want(t, exitOK)
	wantVolume(t, d.tier, d.disk, volumes.Unknown)
	restart()
	wantVolume(t, d.tier, d.disk, volumes.Safe)

	d.cli(t, "quarantine", "dismiss", volumeID(t, d.disk)).want(t, exitOK)
	wantVolume(t, d.tier, d.disk, "")
}

func TestVolumeAcrossAReshardAndARebuild(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real processes and timeouts")
	}
	t.Parallel()
	tier, disk, crashed := shared(t), t.TempDir(), t.TempDir()
	run := func(args ...string) { cli(t, "", with(args, tier...)...).want(t, exitOK) }
	run("topology", "set", "--shards", "1")
	w := startWriter(t, tier, disk, "--shards", "auto")
	cli(t, "one", "append", "s", "--server", w.url).want(t, exitOK)
	run("topology", "set", "--shards", "2")
	cli(t, "two", "append", "s", "--server", w.url).want(t, exitOK)
	w.end(t)
	wantVolume(t, tier, disk, volumes.Safe)

	// A directory of the closed epoch has a row that its owner never published.
	other := shared(t)
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, other...)...).want(t, exitOK)
	w = startWriter(t, other, crashed, "--segment-age", "1h")
	cli(t, "lost", "append", "s", "--ack", "local", "--server", w.url).want(t, exitOK)
	old := filepath.Join("writer", "00000001.00000000")
	if err := os.RemoveAll(filepath.Join(disk, old)); err != nil {
		t.Fatal(err)
	}
	if err := livecopy.Dir(filepath.Join(disk, old), filepath.Join(crashed, old)); err != nil {
		t.Fatal(err)
	}
	w.end(t)
	cli(t, "", with([]string{"writer", "--dir", disk, "--http", "127.0.0.1:0", "--shards", "7"}, tier...)...).want(t, exitUsage)
	wantVolume(t, tier, disk, volumes.Keep)

	cli(t, "", with([]string{"rebuild", "--yes", "--assume-stopped"}, other...)...).want(t, exitOK)
	wantVolume(t, other, crashed, "")
}

func TestVolumeWithTheDeploymentIsKept(t *testing.T) {
	t.Parallel()
	disk := t.TempDir()
	startWriter(t, nil, disk).end(t)
	wantVolume(t, []string{"--dir", disk}, disk, volumes.Keep)

	named := []string{"--catalog", "sqlite://" + filepath.Join(disk, "catalog.db"), "--store", "standard=file://" + filepath.Join(disk, "bucket")}
	startWriter(t, named, disk).end(t)
	wantVolume(t, named, disk, volumes.Keep)
}
