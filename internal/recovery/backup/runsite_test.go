package backup_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
)

// runSite is a deployment with a backup, which may only read the source and add to the vault.
type runSite struct {
	*sitetest.Site
	writer            *sitetest.Writer
	vault             *memstore.Driver
	onSource, onVault func(faultstore.Call) faultstore.Fault
	runner            *backup.Runner
}

func noFault(faultstore.Call) faultstore.Fault { return faultstore.Fault{} }

func onRunSite(t *testing.T, test func(*testing.T, *runSite)) {
	sitetest.Run(t, 1, func(t *testing.T, site *sitetest.Site) {
		x := &runSite{Site: site, vault: memstore.New(memstore.Options{}), onSource: noFault, onVault: noFault}
		x.startWriter()
		x.write("a")
		x.restart()
		test(t, x)
	})
}

func (x *runSite) startWriter() {
	x.writer = x.Start(func(*node.Node, *localtier.Writer, catalog.Topology) []sitetest.Task { return nil })
}

func (x *runSite) write(stream string) { x.writer.Write(stream, localtier.AckShared, 1, 100) }

func (x *runSite) store(d objstore.Driver) *objstore.Store {
	return sitetest.Must(objstore.New(d, objstore.Config{}))(x.T)
}

func (x *runSite) options() backup.RunOptions {
	source := faultstore.Wrap(x.Bucket, func(c faultstore.Call) faultstore.Fault {
		if c.Op != objstore.OpGet && c.Op != objstore.OpHead && c.Op != objstore.OpList {
			x.T.Errorf("the backup changes the source: %v", c)
		}
		return x.onSource(c)
	})
	vault := faultstore.Wrap(x.vault, func(c faultstore.Call) faultstore.Fault {
		if c.Op == objstore.OpDelete {
			x.T.Errorf("the backup deletes %s", c.Key)
		}
		return x.onVault(c)
	})
	return backup.RunOptions{Source: objstore.Classes{"standard": {x.store(source)}}, To: x.store(vault), Concurrency: 1}
}

func (x *runSite) restart() { x.runner = sitetest.Must(backup.NewRunner(x.options()))(x.T) }

func (x *runSite) round() *backup.Manifest {
	x.T.Helper()
	return sitetest.Must(x.runner.Round(x.T.Context()))(x.T)
}

func (x *runSite) roundFails(kind error) {
	x.T.Helper()
	x.Want(sitetest.ErrOf(x.runner.Round(x.T.Context())), kind)
}

// rebuilt loads a snapshot from the vault, and requires it to be complete.
func (x *runSite) rebuilt(m *backup.Manifest) catalog.Catalog {
	t := x.T
	t.Helper()
	d := sitetest.Must(backup.Open(t.Context(), x.store(x.vault)))(t)
	view := sitetest.Must(d.OpenView(sitetest.Must(d.Load(t.Context(), m.Entry()))(t), backup.Filter{}))(t)
	defer func() { x.Must(view.Close()) }()
	cat := memory.New(memory.Options{})
	report := sitetest.Must(view.Rebuild(t.Context(), rebuild.Options{
		Now: time.Now, NewID: uuid.New, Create: func(context.Context) (catalog.Catalog, error) { return cat, nil },
	}))(t)
	if !report.Verified || report.ExpiryHeld || len(report.Damaged) > 0 {
		t.Fatalf("the snapshot is incomplete: %+v", report)
	}
	return cat
}

func (x *runSite) keys(prefix string) (keys []string) {
	for _, key := range x.Bucket.Keys() {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (x *runSite) overwrite(key string, body []byte) {
	sitetest.Must(x.Bucket.Put(x.T.Context(), key, strings.NewReader(string(body)), int64(len(body)), objstore.PutOptions{}))(x.T)
}

// beforeListing calls do before each listing of a prefix, with its number from 1.
func (x *runSite) beforeListing(prefix string, do func(n int)) {
	n := 0
	x.onSource = func(c faultstore.Call) faultstore.Fault {
		if c.Op != objstore.OpList || c.Key != prefix {
			return faultstore.Fault{}
		}
		n++
		return faultstore.Fault{Before: func() { do(n) }}
	}
}
