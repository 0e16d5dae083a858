package cli

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

var realLifeCycle = flag.Bool("lifecycle.real", false, "run TestDefaultsLifeCycle on the whole Go source tree, in real time")

// TestDefaultsLifeCycle takes Go source code through append, settle, trim and reap on MinIO
// with S3's latency. No command gets a tuning flag.
func TestDefaultsLifeCycle(t *testing.T) {
	t.Parallel()
	newLifeCycle(t, realstore.Minio(t)).appendToReap()
}

func TestLifeCycleOnSeaweedFS(t *testing.T) {
	t.Parallel()
	l := newLifeCycle(t, realstore.Own(t, realstore.KindSeaweedFS, false))
	l.appendToReap()
	l.tier = []string{"--catalog", "sqlite://" + filepath.Join(t.TempDir(), "rebuilt.db"), "--store", l.storeURL}
	l.run("rebuild", "--yes")
	l.run("fsck", "--deep")
	for name, want := range l.want {
		if got := l.run("cat", name); got != want {
			t.Errorf("%s has %d bytes after the rebuild, want %d", name, len(got), len(want))
		}
	}
}

func (l *lifeCycle) appendToReap() {
	t := l.t
	writer := startWriter(t, l.tier, t.TempDir())
	l.eachStream("append", func(name, rows string) error {
		if r := cli(t, rows, "append", name, "--server", writer.url); r.code != exitOK {
			return fmt.Errorf("%s: %s", name, r.err)
		}
		return nil
	})
	writer.end(t)
	l.startAuditor()
	slots := l.keys(func(k segment.Key) bool { return k.Kind == segment.KeySlot })
	l.verify("published")

	l.awaitDeleted(slots)
	l.verify("settled")

	packs := l.keys(func(k segment.Key) bool { return k.Kind == segment.KeyPack && k.Chain.Shard == 0 })
	l.trim()
	l.verify("trimmed")

	l.awaitDeleted(packs)
	l.verify("reaped")
	l.run("fsck", "--deep")
}

type lifeCycle struct {
	t           *testing.T
	began       time.Time
	catalogPath string
	storeURL    string
	tier        []string          // --catalog and --store
	want        map[string]string // the live rows of each stream
	bucket      *objstore.Store
	advance     func() // lets the auditor work for auditStep
}

func newLifeCycle(t *testing.T, server *realstore.Server) *lifeCycle {
	l := &lifeCycle{t: t, began: time.Now(), catalogPath: filepath.Join(t.TempDir(), "catalog.db"), want: map[string]string{}}
	proxy, err := faultproxy.Start(faultproxy.Config{Upstream: "http://" + server.Endpoint})
	l.must(err)
	t.Cleanup(func() { l.must(proxy.Close()) })
	proxy.SetProfile(faultproxy.S3Profile())
	l.storeURL = "standard=s3://" + server.NewBucket(t) + "?region=us-east-1&path-style=true&endpoint=http://" + proxy.Endpoint()
	l.tier = []string{"--catalog", "sqlite://" + l.catalogPath, "--store", l.storeURL}
	l.loadSource()
	return l
}

func (l *lifeCycle) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *lifeCycle) run(args ...string) string {
	l.t.Helper()
	r := cli(l.t, "", with(args, l.tier...)...)
	if r.code != exitOK {
		l.t.Fatalf("%v: exit %d: %s\n%.2000s", args, r.code, r.err, r.out)
	}
	return r.out
}

// loadSource makes a stream of each package and a row of each line.
func (l *lifeCycle) loadSource() {
	goroot, err := exec.CommandContext(l.t.Context(), "go", "env", "GOROOT").Output()
	l.must(err)
	tree, root := os.DirFS(strings.TrimSpace(string(goroot))), "src/encoding"
	if *realLifeCycle {
		root = "src"
	}
	l.must(fs.WalkDir(tree, root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || path.Ext(name) != ".go" {
			return err
		}
		data, err := fs.ReadFile(tree, name)
		l.want[path.Dir(name)] += string(data) + "\n"
		return err
	}))
}

// trim deletes every stream of shard 0, and the first half of all others.
func (l *lifeCycle) trim() {
	shards := epochs(l.t, l.tier...)[0].Shards
	for name := range l.want {
		if segment.ShardOf(name, shards) == 0 {
			l.run("rm", name)
			delete(l.want, name)
			continue
		}
		lines := slices.Collect(strings.Lines(l.run("cat", name, "--ndjson")))
		var middle httpapi.Line
		l.must(json.Unmarshal([]byte(lines[len(lines)/2]), &middle))
		l.run("trim", name, fmt.Sprint(middle.Seq))
		l.want[name] = strings.Join(strings.SplitAfter(l.want[name], "\n")[len(lines)/2:], "")
	}
}

const auditStep = time.Minute

// startAuditor runs the auditor command, or the same auditor on a clock that the test advances.
func (l *lifeCycle) startAuditor() {
	ctx := l.t.Context()
	backend := backendFlags{catalog: "sqlite://" + l.catalogPath, stores: []string{l.storeURL}}
	opened, err := backend.open(ctx, &app{}, node.ModeWrite)
	l.must(err)
	l.t.Cleanup(func() { l.must(opened.Close()) })
	l.bucket = opened.Classes[string(segment.ClassStandard)].First()
	if *realLifeCycle {
		start(l.t, with([]string{"auditor"}, l.tier...)...)
		l.advance = func() { time.Sleep(auditStep) }
		return
	}
	shifted := &shiftedClock{Driver: l.bucket.Driver()}
	db, err := sqlite.Open(ctx, sqlite.Options{Path: l.catalogPath, Clock: shifted.now})
	l.must(err)
	l.t.Cleanup(func() { l.must(db.Close()) })
	store, err := objstore.New(shifted, objstore.Config{})
	l.must(err)
	var flags auditorFlags
	flags.register(pflag.NewFlagSet("auditor", pflag.ContinueOnError))
	l.must(flags.validate())
	aud, err := flags.build(&tier{Node: &node.Node{Catalog: db, Classes: objstore.Classes{string(segment.ClassStandard): {store}}, Now: shifted.now}})
	l.must(err)
	l.advance = func() {
		shifted.by += auditStep
		_, err := aud.Once(ctx, auditor.OnceOptions{})
		l.must(err)
	}
}

// shiftedClock runs ahead of real time, and so does the bucket's time as the auditor reads it.
type shiftedClock struct {
	objstore.Driver
	by time.Duration // changes only while the auditor is idle
}

func (c *shiftedClock) now() time.Time { return time.Now().Add(c.by) }

func (c *shiftedClock) Head(ctx context.Context, key string) (objstore.Info, error) {
	info, err := c.Driver.Head(ctx, key)
	info.Modified = info.Modified.Add(c.by)
	return info, err
}

func (l *lifeCycle) keys(match func(segment.Key) bool) (keys []segment.Key) {
	for info, err := range l.bucket.List(l.t.Context(), "", "") {
		l.must(err)
		if k, err := segment.ParseKey(info.Key); err == nil && match(k) {
			keys = append(keys, k)
		}
	}
	return keys
}

// awaitDeleted lets the auditor work until none of the objects is in the bucket.
func (l *lifeCycle) awaitDeleted(keys []segment.Key) {
	if len(keys) == 0 {
		l.t.Fatal("no object to wait for")
	}
	for waited := time.Duration(0); len(keys) > 0; waited += auditStep {
		if waited > time.Hour {
			l.t.Fatalf("still in the bucket after %v: %v", waited, keys)
		}
		l.advance()
		keys = l.keys(func(k segment.Key) bool { return slices.Contains(keys, k) })
	}
}
