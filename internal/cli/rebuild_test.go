//go:build unix

package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/node"
)

func (d *dataSet) rebuild(t *testing.T) (out node.Rebuilt) {
	t.Helper()
	return d.rebuildExiting(t, exitOK)
}

func (d *dataSet) rebuildExiting(t *testing.T, code int) (out node.Rebuilt) {
	t.Helper()
	r := cli(t, "", d.args("rebuild", "--yes", "--assume-stopped", "--json")...)
	r.want(t, code)
	stopOnError(t, json.Unmarshal([]byte(r.out), &out))
	return out
}

// allRows prints a compacted stream and a trimmed one.
func (d *dataSet) allRows(t *testing.T) (rows string) {
	t.Helper()
	for _, name := range []string{"large", "trimmed"} {
		r := cli(t, "", d.args("cat", name, "--ndjson")...)
		r.want(t, exitOK)
		rows += r.out
	}
	return rows
}

func TestRebuildReleasedBucket(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, engine string
		kept         bool
		code         int // only the first release's catalog has its latest deletes
		damage       func(*testing.T, *dataSet)
	}{
		{"corrupt file", "sqlite", true, exitDamage, func(t *testing.T, d *dataSet) {
			stopOnError(t, os.RemoveAll(filepath.Join(d.dir, "catalog.db-wal")))
			stopOnError(t, os.WriteFile(filepath.Join(d.dir, "catalog.db"), []byte(strings.Repeat("junk", 2000)), 0o600))
		}},
		{"to PostgreSQL", "sqlite", false, exitDamage, func(t *testing.T, d *dataSet) { d.catalog = pgserver.NewDatabase(t) }},
		{"existing schema", "postgres", true, exitOK, func(*testing.T, *dataSet) {}},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := openDataSet(t, c.engine)
			want := d.allRows(t)
			c.damage(t, d)
			if out := d.rebuildExiting(t, c.code); (out.KeptAs != "") != c.kept || len(out.Unaccepted) > 0 || len(out.Notes) == 0 {
				t.Errorf("kept as %q: %+v", out.KeptAs, out.Report)
			}
			cli(t, "", d.settleArgs()...).want(t, exitOK)
			if got := d.allRows(t); got != want {
				t.Fatalf("rows after the rebuild:\n%s\nwant:\n%s", got, want)
			}
			w := start(t, d.writerArgs(filepath.Join(d.dir, "writer"))...)
			cli(t, "new row\n", "append", "new", "--ack", "shared", "--server", w.url).want(t, exitOK)
			w.end(t)
			cli(t, "", d.args("cat", "new")...).want(t, exitOK, "new row")
		})
	}
}

func TestRebuildChangesNothingUnlessConfirmed(t *testing.T) {
	t.Parallel()
	d, other := openDataSet(t, "sqlite"), t.TempDir()
	cli(t, "n\n", d.args("rebuild")...).want(t, exitUsage, "--yes")
	cli(t, "", d.args("rebuild", "--dry-run")...).want(t, exitOK, "would recover")
	cli(t, "", "rebuild", "--yes", "--catalog", d.catalog, "--store", "standard=file://"+other).want(t, exitFailed, "--store")
	cli(t, "", "topology", "set", "--shards", "1", "--dir", other).want(t, exitOK)
	cli(t, "", "rebuild", "--yes", "--catalog", d.catalog, "--dir", other).want(t, exitFailed, "--catalog")
	d.allRows(t)
}

func TestRebuildReportsAMissingObject(t *testing.T) {
	t.Parallel()
	d := openDataSet(t, "sqlite")
	bucket := filepath.Join(d.dir, "bucket")
	files, err := filepath.Glob(bucket + "/obj/*/large/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("objects %v: %v", files, err)
	}
	key := strings.TrimSuffix(strings.TrimPrefix(files[0], bucket+"/"), "@")
	cli(t, "", "inspect", key, "--rows", "--store", "standard=file://"+bucket).want(t, exitOK, `"stream":"large"`)
	stopOnError(t, os.RemoveAll(filepath.Dir(files[0])))
	stopOnError(t, os.RemoveAll(bucket+"/seg")) // the slots still have copies
	cli(t, "y\n", d.args("rebuild", "--assume-stopped")...).want(t, exitDamage, `"large"`, key)
	cli(t, "", d.args("cat", "large")...).want(t, exitDamage)
}

func TestRebuildHintNamesTheDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cli(t, "", "topology", "set", "--shards", "1", "--dir", dir).want(t, exitOK)
	cli(t, "", "rebuild", "--yes", "--assume-stopped", "--dir", dir).want(t, exitOK, "quarantine ls --dir", "salvage --all --dir")
}
