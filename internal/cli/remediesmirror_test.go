//go:build unix

package cli

import (
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

// salvageOldDisk follows the advice at the end of a rebuild.
func (d *deadMirror) salvageOldDisk() {
	d.t.Helper()
	w := start(d.t, d.writer("old")...)
	cli(d.t, "row\n", "append", "other", "--ack", "shared", "--server", w.url).want(d.t, exitOK) // it is ready
	d.run("salvage", "--all", "--dir", filepath.Join(d.dir, "old")).want(d.t, exitOK, "appended")
	w.end(d.t)
}

func TestRemediesForMirroredRowsThatARebuildCouldNotPublish(t *testing.T) {
	d := newDeadMirror(t)
	d.corruptRowTwo()
	rebuilt := d.run(rebuildNow...)
	rebuilt.want(t, exitDamage, "salvage")
	d.run("status").want(t, exitOK, "accept-loss --mirror")

	d.salvageOldDisk()
	advised := rebuilt.printed(t, `accept-loss --mirror`)
	d.run(advised...).want(t, exitUsage, "--yes")
	d.run(with(advised, "--yes")...).want(t, exitOK, "released")
	d.run("status").wantNot(t, "accept-loss --mirror")
	d.run(with(rebuilt.printed(t, `accept-loss --rebuild`), "--yes")...).want(t, exitOK)
	d.wantRows("published one two three")
}

func TestRemedyForAnUnreachableMirror(t *testing.T) {
	d := newDeadMirror(t)
	d.dsn = pgserver.NewDatabase(t) // the advised empty database
	d.run(rebuildNow...).want(t, exitOK, "salvage them")
	d.wantRows("published")
	d.salvageOldDisk()
	d.wantRows("published one two three")
}
