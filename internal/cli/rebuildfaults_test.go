//go:build unix

package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// rebuildSite is a deployment with one shard on directory buckets.
type rebuildSite struct {
	t                   *testing.T
	dir, store, catalog string
}

// newRebuildSite publishes one slot with a row of "a" and one with a row of "b".
func newRebuildSite(t *testing.T, catalogURL string, buckets ...string) *rebuildSite {
	t.Helper()
	s := &rebuildSite{t: t, dir: t.TempDir(), catalog: catalogURL}
	if s.store = s.storeOf(buckets...); catalogURL == "" {
		s.catalog = "sqlite://" + s.dir + "/catalog.db"
	}
	s.run("topology", "set", "--shards", "1").want(t, exitOK)
	w := start(t, s.args("writer", "--dir", t.TempDir())...)
	for _, name := range []string{"a", "b"} {
		cli(t, "row\n", "append", name, "--ack", "shared", "--server", w.url).want(t, exitOK)
	}
	w.end(t)
	return s
}

func (s *rebuildSite) storeOf(buckets ...string) string {
	return "standard=file://" + s.dir + "/" + strings.Join(buckets, ",file://"+s.dir+"/")
}

func (s *rebuildSite) args(args ...string) []string {
	return with(args, "--store", s.store, "--catalog", s.catalog)
}

func (s *rebuildSite) run(args ...string) result { return cli(s.t, "", s.args(args...)...) }

func (s *rebuildSite) rebuild(args ...string) result {
	return s.run(with([]string{"rebuild", "--yes", "--assume-stopped"}, args...)...)
}

func (s *rebuildSite) loseCatalog() {
	files, err := filepath.Glob(s.dir + "/catalog.db*")
	stopOnError(s.t, err)
	for _, file := range files {
		stopOnError(s.t, os.Remove(file))
	}
}

// objects returns the contents of all objects, by path.
func (s *rebuildSite) objects() map[string]string {
	all := map[string]string{}
	stopOnError(s.t, filepath.WalkDir(s.dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "@") {
			return err
		}
		body, err := os.ReadFile(path)
		all[path] = string(body)
		return err
	}))
	return all
}

// refuses expects a rebuild to fail without changing any object.
func (s *rebuildSite) refuses(texts ...string) {
	s.t.Helper()
	before := s.objects()
	if s.rebuild().want(s.t, exitFailed, texts...); !maps.Equal(before, s.objects()) {
		s.t.Fatal("the refused rebuild changed a bucket")
	}
}

func (r result) lacks(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(r.out+r.err, text) {
			t.Errorf("unexpected %q\nstdout: %s\nstderr: %s", text, r.out, r.err)
		}
	}
}

func TestRebuildNeedsThePrimaryBucket(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "one", "two")
	s.run("rm", "b").want(t, exitOK)
	s.loseCatalog()
	s.store = s.storeOf("two")
	s.refuses("--primary-lost", s.dir+"/one")
	s.store = s.storeOf("two", "one")
	s.refuses("list it first")
	s.store = s.storeOf("one")
	s.rebuild("--dry-run").want(t, exitOK, "The replica file://"+s.dir+"/two")
	s.store = s.storeOf("one", "two")
	r := s.rebuild()
	r.want(t, exitOK, "1 row in 1 stream")
	r.lacks(t, "replica")

	s.loseCatalog()
	s.store = s.storeOf("two")
	r = s.rebuild("--primary-lost")
	r.want(t, exitDamage, "accept-loss --rebuild", "deleted rows")
	r.lacks(t, "No rows are missing", "earlier release")
	for _, read := range [][]string{{"cat", "a"}, {"scan", "0", "--epoch", "1"}, {"fsck"}} {
		s.run(read...).want(t, exitDamage, "accept-loss --rebuild")
	}
	s.rebuild().want(t, exitDamage, "replica")
	s.run("accept-loss", "--rebuild", "--yes").want(t, exitOK)
	s.run("cat", "a").want(t, exitOK, "row")
	s.rebuild().want(t, exitOK)
}

func TestRebuildFindsThePrimaryOfAMovedSet(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "one", "two")
	s.run("rm", "b").want(t, exitOK)
	s.loseCatalog()
	for from, to := range map[string]string{"one": "primary", "two": "replica"} {
		stopOnError(t, os.Rename(s.dir+"/"+from, s.dir+"/"+to))
	}
	s.store = s.storeOf("replica", "primary")
	s.refuses("list it first", s.dir+"/primary")
	s.store = s.storeOf("replica")
	s.refuses("may be a replica", "--primary-lost")
	s.rebuild("--dry-run", "--primary-lost").want(t, exitDamage, "Not accepted", "deleted rows")
	for _, s.store = range []string{s.storeOf("primary"), s.storeOf("primary", "replica")} {
		s.rebuild("--dry-run").want(t, exitOK, "1 row in 1 stream", "No rows are missing")
	}
	s.rebuild().want(t, exitOK, "1 row in 1 stream")
}

func TestRebuildChecksTheClassesFirst(t *testing.T) {
	t.Parallel()
	s := &rebuildSite{t: t, dir: t.TempDir()}
	s.store, s.catalog = s.storeOf("bucket"), "sqlite://"+s.dir+"/catalog.db"
	express := "--store=express=file://" + s.dir + "/express"
	s.run("topology", "set", "--shards", "1", "--class", "express", express).want(t, exitOK)
	s.refuses("has not started", "--store express=")
	s.run("status", express).want(t, exitOK)
	s.rebuild(express).want(t, exitOK)
}

func TestRebuildChecksTheSQLiteDirectoryFirst(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	s.catalog = "sqlite://" + s.dir + "/" + strings.Repeat("x", 252) // the name of its log is too long
	s.refuses("has not started", "--catalog")
	if os.Geteuid() != 0 {
		readOnly := filepath.Join(s.dir, "read-only")
		stopOnError(t, os.Mkdir(readOnly, 0o500))
		s.catalog = "sqlite://" + readOnly + "/catalog.db"
		s.refuses("has not started", "writable")
	}
}

func TestRebuildChecksPostgresPrivilegesFirst(t *testing.T) {
	t.Parallel()
	dsn := pgserver.NewDatabase(t)
	s := newRebuildSite(t, dsn, "bucket")
	role := "r" + strings.ToLower(rand.Text())
	as := func(dsn, script string) string {
		conn, err := pgx.Connect(t.Context(), dsn)
		stopOnError(t, err)
		_, err = conn.Exec(t.Context(), strings.ReplaceAll(script, "$role", role))
		stopOnError(t, err)
		stopOnError(t, conn.Close(t.Context()))
		u, err := url.Parse(dsn)
		stopOnError(t, err)
		u.User = url.UserPassword(role, "test")
		return u.String()
	}
	s.catalog = as(dsn, "CREATE ROLE $role LOGIN PASSWORD 'test'; GRANT USAGE ON SCHEMA strandline TO $role; GRANT ALL ON ALL TABLES IN SCHEMA strandline TO $role")
	s.refuses("has not started", "owner")
	empty := pgserver.NewDatabase(t)
	s.catalog = as(empty, "SELECT")
	s.refuses("has not started", "CREATE")
	as(empty, "CREATE SCHEMA strandline AUTHORIZATION $role")
	s.rebuild().want(t, exitOK)
	s.refuses("has not started", "CREATE") // for the schema that keeps the old catalog
	s.run("cat", "a").want(t, exitOK, "row")
}

func TestRebuildReplacesTruncatedRecords(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	s.rebuild().want(t, exitOK) // writes the head
	for _, key := range []string{"meta/witness", "meta/strandline", "topology/00000001"} {
		stopOnError(t, os.Truncate(s.dir+"/bucket/"+key+"@", 30))
	}
	s.loseCatalog()
	s.rebuild("--dry-run").want(t, exitOK, "2 rows")
	r := s.run("rebuild", "--yes", "--assume-stopped")
	r.want(t, exitOK, "2 rows")
	r.lacks(t, "fsck", "nothing was changed")
	s.run("cat", "a").want(t, exitOK, "row")
}

// failRebuild makes a rebuild fail with corruption after it has marked the bucket: the bucket has
// rows of a shard that its epoch lacks. It returns a function that repairs that.
func (s *rebuildSite) failRebuild() (repair func()) {
	other := &rebuildSite{t: s.t, dir: s.t.TempDir()}
	other.store, other.catalog = other.storeOf("bucket"), "sqlite://"+other.dir+"/catalog.db"
	other.run("topology", "set", "--shards", "2").want(s.t, exitOK)
	w := start(s.t, other.args("writer", "--dir", s.t.TempDir())...)
	for _, name := range strings.Fields("a b c d e f orders events logs") {
		cli(s.t, "row\n", "append", name, "--ack", "shared", "--server", w.url).want(s.t, exitOK)
	}
	w.end(s.t)
	slots, err := filepath.Glob(other.dir + "/bucket/seg/00000001.00000001.*")
	stopOnError(s.t, err)
	move := func(from, to string) {
		for _, slot := range slots {
			name := strings.TrimPrefix(slot, other.dir)
			stopOnError(s.t, os.Rename(from+name, to+name))
		}
	}
	move(other.dir, s.dir)
	s.rebuild().want(s.t, exitFailed, "no such shard", "marked as rebuilding")
	return func() { move(s.dir, other.dir) }
}

func TestFailedRebuildDoesNotExitWithDamage(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	s.failRebuild()()
	s.rebuild().want(t, exitOK, "The previous catalog is kept")
}

func TestUnfinishedRebuildIsNamed(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	repair := s.failRebuild()
	for _, change := range []func(){
		func() {},
		s.loseCatalog,
		func() { // as a rebuild leaves it that is killed while it loads
			cat, err := (&node.Config{Catalog: s.catalog}).OpenCatalog(t.Context(), node.ModeCreate)
			stopOnError(t, err)
			stopOnError(t, cat.Close())
		},
	} {
		change()
		r := s.run("cat", "a")
		r.want(t, exitFailed, "has not finished", "strandline rebuild")
		r.lacks(t, "rolled back", "strandline up")
	}
	repair()
	r := s.rebuild()
	r.want(t, exitOK, "interrupted rebuild")
	r.lacks(t, "The previous catalog is kept")
}

func TestRebuildReportsTheEndOfACorruptLastSlotAsUnknown(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	stopOnError(t, os.Truncate(s.dir+"/bucket/seg/00000001.00000000.0000000000000002@", 50))
	s.loseCatalog()
	for _, args := range [][]string{nil, nil, {"--ignore-possible-loss"}} {
		r := s.rebuild(args...)
		r.want(t, exitDamage, "from 1.2 to an unknown end")
		r.lacks(t, "to 1.2", "fsck")
	}
}

func TestRebuildListsAcceptedLosses(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	const key = "seg/00000001.00000000.0000000000000001"
	stopOnError(t, os.Remove(s.dir+"/bucket/"+key+"@"))
	s.run("accept-loss", key, "a", "--yes").want(t, exitOK)
	s.loseCatalog()
	s.rebuild().want(t, exitOK, "Apart from the accepted losses", "newer slots", `Accepted loss: stream "a", from 1.1 to 1.1, 1 row`)
}

func TestFollowersNoticeAStaleCatalog(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real processes and timeouts")
	}
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	reader := start(t, s.args("reader")...)
	defer reader.end(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	var running sync.WaitGroup
	defer func() { running.Wait(); cancel() }()
	for _, args := range [][]string{
		s.args("cat", "a", "--follow"),
		s.args("scan", "0", "--follow"),
		s.args("consume", "a", "--name", "direct", "--follow"),
		{"cat", "a", "--follow", "--server", reader.url},
		{"scan", "0", "--follow", "--server", reader.url},
	} {
		out := &lockedBuffer{}
		running.Go(func() {
			var errs bytes.Buffer
			code := run(ctx, args, streams{in: strings.NewReader(""), out: out, err: &errs})
			if code == exitOK || ctx.Err() != nil || !strings.Contains(errs.String(), "strandline rebuild") {
				t.Errorf("%v: exit %d: %s", args, code, &errs)
			}
		})
		eventually(t, "the follower prints a row", func() bool { return strings.Contains(out.String(), "row") || ctx.Err() != nil })
	}
	s.run("retention", "set", "z", "--age", "1d").want(t, exitOK)
	time.Sleep(3 * time.Second) // all followers see the new mark
	n, err := node.Open(ctx, node.Config{Stores: []string{s.store}, Catalog: s.catalog}, node.ModeWrite)
	stopOnError(t, err)
	stopOnError(t, witness.Adopt(ctx, n.Direct, witness.Mark{Count: 1, Nonce: "restored"}))
	stopOnError(t, n.Close())
}

func TestFsckSuggestsARebuildForARestoredObject(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	lastSlot := s.dir + "/bucket/seg/00000001.00000000.0000000000000002@"
	stopOnError(t, os.Rename(lastSlot, s.dir+"/copy"))
	s.loseCatalog()
	s.rebuild().want(t, exitOK)
	stopOnError(t, os.Rename(s.dir+"/copy", lastSlot)) // overwrites the closing fence
	s.run("fsck").want(t, exitDamage, "run strandline rebuild")
	s.rebuild().want(t, exitOK)
	s.run("cat", "b").want(t, exitOK, "row")

	// A restored compacted object has no refs, so fsck counts it as leaked.
	if next := nextStep(&check.Report{LeakedTotal: 1, LostTotal: 1}); !strings.Contains(next, "run strandline rebuild") {
		t.Errorf("with lost rows and a leaked object: %q", next)
	}
}
