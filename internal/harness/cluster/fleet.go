//go:build unix

package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

const (
	commonWriterFlags = "--housekeeping 1s --min-free-disk 1MiB --shutdown-timeout 40s"
	// The shortest graces, leases that a freeze outlasts, and thresholds that small objects reach.
	commonAuditorFlags = "--auditor-read-grace 1s --auditor-orphan-grace 5s --auditor-lease 3s --settle-lease 4s --settle-age 2s " +
		"--stream-object-min 48KiB --tail-fill-target 4MiB --pack-merge-fan 3 --gc-least 16KiB --gc-max-age 5s"
	readGrace = time.Second
)

// fleet is a run's servers and the way clients reach them.
type fleet struct {
	writers, auditors, readers []*member
	balancer                   *httptest.Server // of automatic writers
	http                       *http.Client
}

// member is a server's address, disk and shards, which outlive its processes.
type member struct {
	role, name, address string
	kafkaAddress        string                  // empty without a listener
	proc                atomic.Pointer[Process] // nil while it is down
	busy                sync.Mutex              // locked while a concurrent fault uses it

	disks  int             // how many it has lost
	shards []segment.Shard // nil: its share by index
}

func (m *member) url() string  { return "http://" + m.address }
func (m *member) disk() string { return fmt.Sprintf("disk-%s-%d", m.name, m.disks) }

func (f *fleet) members() []*member { return slices.Concat(f.auditors, f.writers, f.readers) }

func running(members []*member) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return m.proc.Load() == nil })
}

func (r *run) newMembers(role string, n int) (out []*member) {
	for i := range n {
		m := &member{role: role, name: fmt.Sprint(role, "-", i), address: r.reserveAddress()}
		if r.kafka && role == "writer" {
			m.kafkaAddress = r.reserveAddress()
		}
		out = append(out, m)
	}
	return out
}

func (r *run) reserveAddress() string {
	address, err := child.ReserveAddress()
	r.must(err)
	return address.String()
}

func (r *run) startFleet() {
	r.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}
	r.site.closers = append(r.site.closers, func() error {
		if r.balancer != nil {
			r.balancer.Close()
		}
		r.http.CloseIdleConnections()
		if r.catalog == nil {
			return nil
		}
		return r.catalog.Close()
	})
	if r.shards == 0 {
		return
	}
	r.ok(r.cli("topology set --shards %d", r.shards))
	if r.Postgres && !r.minimum {
		r.ok(r.cli("min-ack local --yes"))
	}
	if r.Postgres && !r.mirrored {
		r.ok(r.cli("mirror disable --yes"))
	}
	if r.lossless {
		r.ok(r.cli("catalog-failover lossless --yes"))
	}
	if !r.kafka {
		r.keepStreams()
	}
	r.connect()
	r.writers, r.auditors, r.readers = r.newMembers("writer", r.writerCount), r.newMembers("auditor", r.auditorCount), r.newMembers("reader", r.readerCount)
	for _, m := range r.members() {
		r.start(m, "")
	}
	if r.auto {
		r.balancer = httptest.NewServer(r.roundRobin())
	}
}

// keepStreams gives each stream a cursor, so that no auditor forgets it during a pause of its
// producer. The ledger is compared with each stream's live_from.
func (r *run) keepStreams() {
	var cursors []catalog.StateChange
	for _, name := range r.ledger.names() {
		cursors = append(cursors, catalog.StateChange{Key: fmt.Sprintf("%s%x/harness", statetable.Cursors, name), Value: []byte("{}")})
	}
	r.changeCatalog(func(cat catalog.Catalog) error {
		_, err := cat.UpdateState(r.ctx, cursors...)
		return err
	})
}

// changeCatalog opens the catalog for one change, because the harness's own connection is read-only.
func (r *run) changeCatalog(change func(catalog.Catalog) error) {
	cfg := node.Config{Catalog: r.site.directCatalog(), MaxConns: node.LeastMaxConns}
	cat := retry(r, "open the catalog", func(context.Context) (catalog.Catalog, error) { return cfg.OpenCatalog(r.ctx, node.ModeWrite) })
	r.must(errors.Join(change(cat), cat.Close()))
}

// connect opens the harness's connection to the catalog, replacing any previous one.
func (r *run) connect() {
	if r.catalog != nil {
		r.must(r.catalog.Close())
	}
	cfg := node.Config{Catalog: r.site.directCatalog(), MaxConns: node.LeastMaxConns, SQLiteCacheBytes: 8 << 20}
	r.catalog = retry(r, "open the catalog", func(context.Context) (catalog.Catalog, error) { return cfg.OpenCatalog(r.ctx, node.ModeRead) })
}

// roundRobin sends each request to the next running writer, frozen or not, and never retries.
func (r *run) roundRobin() http.Handler {
	var turn atomic.Int64
	return &httputil.ReverseProxy{
		Transport: r.http.Transport, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		Rewrite: func(p *httputil.ProxyRequest) {
			if up := running(r.writers); len(up) > 0 {
				p.SetURL(&url.URL{Scheme: "http", Host: up[int(turn.Add(1))%len(up)].address})
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		},
	}
}

// shardsOf lists the shards of a static writer.
func (r *run) shardsOf(w *member) []segment.Shard {
	out := slices.Clone(w.shards)
	for s := slices.Index(r.writers, w); w.shards == nil && s < int(r.shards); s += len(r.writers) {
		out = append(out, segment.Shard(s))
	}
	return out
}

func (r *run) flagsOf(m *member) string {
	shards := fmt.Sprintf("--shard-index %d --shard-count %d", slices.Index(r.writers, m), len(r.writers))
	switch {
	case m.role == "reader":
		return ""
	case m.role == "auditor":
		return commonAuditorFlags + " " + r.auditorFlags
	case r.auto:
		shards = ""
	case m.shards != nil:
		shards = "--shards " + strings.ReplaceAll(strings.Trim(fmt.Sprint(m.shards), "[]"), " ", ",")
	}
	return strings.Join([]string{"--dir", m.disk(), shards, commonWriterFlags, r.writerFlags}, " ")
}

// start retries, as a supervisor would, while a lease is held or a server is unreachable.
func (r *run) start(m *member, flags string) {
	args := strings.Fields(fmt.Sprint(m.role, " --http ", m.address, " ", r.flagsOf(m), " ", flags))
	if m.kafkaAddress != "" {
		args = append(args, "--kafka", m.kafkaAddress)
	}
	r.until(m.name+" starts", func() (bool, error) {
		p, err := r.site.Start(r.ctx, m.name, args...)
		m.proc.Store(p)
		if e := (*child.EndedError)(nil); errors.As(err, &e) && e.Code() != exitUnavailable && (e.Code() != exitFenced || m.role != "writer" || r.auto) {
			return false, child.FatalError{Cause: err}
		}
		return err == nil, err
	})
}

func (m *member) kill() error {
	if p := m.proc.Swap(nil); p != nil {
		return p.Kill()
	}
	return nil
}

func (f *fleet) killAll() (err error) {
	for _, m := range f.members() {
		err = errors.Join(err, m.kill())
	}
	return err
}

// stop sends SIGTERM. The process must still be running, and exit with 0 or a tolerated code.
func (r *run) stop(m *member, tolerated ...int) {
	p := m.proc.Swap(nil)
	if err := p.Stop(); err != nil && !slices.Contains(tolerated, p.Code()) {
		r.complain("unclean stop: %v", err)
	}
}

// urls are the addresses that clients use for members.
func (r *run) urls(members ...*member) (out []string) {
	if r.auto && members[0].role == "writer" {
		return []string{r.balancer.URL}
	}
	for _, m := range members {
		out = append(out, m.url())
	}
	return out
}

func (r *run) client(members ...*member) *client.Client {
	cfg := client.Config{URL: strings.Join(r.urls(members...), ","), HTTP: r.http}
	if !r.strict { // there, the default retries must be enough
		cfg.Patience, cfg.WaitForServer = patience, true
	}
	c, err := client.New(cfg)
	r.must(err)
	return c
}
