package strandline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/internal/server/volumes"
	"github.com/strandline/strandline/internal/streams/producerpool"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Options locate a deployment. Dir alone keeps everything in one directory.
type Options struct {
	// Dir holds the local log, and by default the bucket and the catalog. A read-only DB
	// with Stores and Catalog does not need it.
	Dir string
	// Stores are bucket URLs as --store takes them, such as "s3://bucket/prefix". One without
	// a leading CLASS= is of class standard.
	Stores []string
	// Catalog is a sqlite:// or postgres:// URL.
	Catalog string
	// CatalogSchema is the PostgreSQL schema of the catalog. The default is "strandline".
	CatalogSchema string
	// Shards is the shard count of a new deployment (default 4, or 1 with SQLite and a bucket
	// outside Dir). An existing one keeps its own.
	Shards int
	// ReadOnly reads from the bucket and changes nothing. It asks a running server for its local rows.
	ReadOnly bool
	// NoCatalog, with ReadOnly, needs only read access to the buckets, and ignores Catalog. Open indexes them into
	// a temporary catalog, at one GET per object. The DB then shows a fixed moment: see DB.AsOf.
	NoCatalog bool
	// Backup, with ReadOnly, is the URL of a backup to read in the same way, instead of Dir or Stores.
	Backup string
	// At selects the newest snapshot in Backup that had finished by then. The default is the newest.
	At time.Time
	// IncludeUnsearched opens that snapshot although it has rows that were already deleted when a later
	// erasure ran. Rows that a later snapshot records as erased are always omitted.
	IncludeUnsearched bool
	// Prefix, with NoCatalog or Backup, limits the DB to the streams that start with it. Open then skips
	// the objects of other streams, and tolerates damage to them.
	Prefix string
	// Logger receives background events, and warnings about reads that may omit rows. The default
	// sends warnings and errors to slog.Default.
	Logger *slog.Logger
	// Credentials supplies the keys of the buckets; see StaticCredentials. Keys, region and endpoint are
	// then not looked up in the environment, in ~/.aws or in instance metadata.
	Credentials CredentialsFunc
	// Metrics receives the server's metrics until Close. For Prometheus, use prommetrics.New(registry).
	Metrics Metrics
}

// Metrics is a registry for metrics, as package prommetrics returns it. The zero value is none.
type Metrics = stack.Metrics

// closeTimeout limits how long a closing writer uploads.
const closeTimeout = 30 * time.Second

// DB is an open deployment. It is safe for concurrent use.
type DB struct {
	node   *node.Node
	broker *broker.Broker
	stack  *stack.Stack
	meter  stack.Meter
	client *client.Client
	writer server.Writer // never started if the DB is read-only

	changing  atomic.Pointer[broker.Session] // see sessionFor
	producers producerpool.Pool[struct{}]
	index     *fixedIndex // nil if the DB uses the catalog
	warnings  readWarnings

	life       context.Context // its cause is the error of all later calls
	cancel     context.CancelCauseFunc
	mu         sync.RWMutex // orders requests.Add before Close
	requests   sync.WaitGroup
	background errgroup.Group
	close      func() error
}

// Open opens a deployment, creating it unless o.ReadOnly is set, and recovers the local log.
// The context limits only the call; the DB runs until Close.
//
// A writable DB owns all shards. If their owner on another directory has crashed, Open waits about
// 10 seconds and takes over. It fails with localtier.ErrHeld if that owner is running, or while its
// lease protects rows that may be only on its disk.
func Open(ctx context.Context, o Options) (*DB, error) {
	db := &DB{}
	db.life, db.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	db.close = sync.OnceValue(db.shutdown)
	if err := db.open(ctx, o); err != nil {
		return nil, fmt.Errorf("open strandline: %w", libraryError{errors.Join(err, db.Close())})
	}
	return db, nil
}

func (o Options) config() (node.Config, error) {
	cfg := node.Config{Dir: o.Dir, Catalog: o.Catalog, CatalogSchema: o.CatalogSchema, MaxConns: node.DefaultMaxConns, Logger: o.Logger, Patient: true}
	cfg.Credentials = node.Credentials(o.Credentials)
	if err := o.checkIndexOptions(); err != nil {
		return cfg, err
	}
	switch {
	case o.indexed():
	case o.Dir == "" && !o.ReadOnly:
		return cfg, errors.New("set Options.Dir to a directory for the local log")
	case o.Dir == "" && (len(o.Stores) == 0 || o.Catalog == ""):
		return cfg, errors.New("set Options.Dir, or both Options.Stores and Options.Catalog; to read the bucket alone, set Options.NoCatalog")
	case o.Shards < 0 || o.Shards > catalog.MaxShards:
		return cfg, fmt.Errorf("invalid Options.Shards %d: use 1 to %d, or 0 for the default", o.Shards, catalog.MaxShards)
	}
	for _, store := range o.Stores {
		if scheme, _, _ := strings.Cut(store, ":"); !strings.Contains(scheme, "=") {
			store = string(segment.ClassStandard) + "=" + store
		}
		cfg.Stores = append(cfg.Stores, store)
	}
	return cfg, nil
}

func (db *DB) open(ctx context.Context, o Options) error {
	o.Logger = cmp.Or(o.Logger, defaultLogger())
	db.warnings.log = o.Logger
	cfg, err := o.config()
	if err != nil {
		return err
	}
	mode := node.ModeCold
	if !o.ReadOnly {
		mode, cfg.Check = node.ModeCreate, node.BucketCheck(doctor.Options{}, o.Logger)
	}
	// A driver may renew its credentials under the context it was opened with.
	opening, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
	n, err := db.openNode(opening, &o, cfg, mode)
	if err != nil {
		return err
	}
	db.node = n
	if !o.ReadOnly {
		n.RestrictFiles(cfg)
	}
	db.meter, err = stack.StartMetrics(db.life, o.Metrics, n)
	if err != nil {
		return err
	}
	role := broker.RoleWriter
	var owners broker.Remote
	if o.ReadOnly {
		role, owners = broker.RoleReader, ownersOf(n.Deployment)
	}
	if db.broker, err = broker.New(n, role, broker.Options{
		LocalUser: journal.LocalUser(), Remote: owners,
		Reads: memlimit.Current().Reader(), Process: health.Process{Shards: db.writer.Shards},
	}); err != nil {
		return err
	}
	db.stack = stack.New(db.broker)
	routes := httpapi.Handler(httpapi.Deps{Broker: db.broker, Logger: o.Logger})
	db.client, err = client.New(client.Config{
		URL: "http://" + embeddedHost, HTTP: &http.Client{Transport: db.transportTo(routes)}, Encoding: client.Identity, Patience: db.index.patience(),
		OnOpenTransaction: db.warnings.openTransaction, OnNoSeverity: db.warnings.noSeverity, OnUncertain: db.warnings.uncertain,
	})
	if err != nil {
		return err
	}
	if !o.ReadOnly {
		return db.startWriter(ctx, uint32(o.Shards))
	}
	if err = db.broker.Refresh(ctx); errors.Is(err, broker.ErrNoEpoch) {
		return errors.New("the deployment has no epoch yet; open it once without Options.ReadOnly")
	}
	return err
}

func (db *DB) startWriter(ctx context.Context, shards uint32) error {
	n := db.node
	tops, err := n.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	if len(tops) > 0 {
		shards = 0 // the program must still start after a reshard
	}
	top, err := n.Bootstrap(ctx, shards)
	if err != nil {
		return err
	}
	room := node.RewriteRoomOf(n, &localtier.Config{MinFreeDisk: localtier.DefaultMinFreeDisk}, n.Logger)
	aud, err := n.NewAuditor(node.AuditorConfig{Room: room, Around: db.meter.Duty})
	if err != nil {
		return err
	}
	if err := volumes.Withdraw(ctx, n); err != nil {
		return err
	}
	tasks, err := db.writer.Start(ctx, server.WriterConfig{
		Node: n, Stack: db.stack, Logger: n.Logger, Auditor: aud, MinFreeDisk: localtier.DefaultMinFreeDisk, CloseTimeout: closeTimeout,
		Open: func(ctx context.Context, top catalog.Topology) (*localtier.Writer, error) {
			o := n.WriterOptions(top)
			o.Auto, o.Exclusive = true, true
			return localtier.Open(ctx, o)
		},
	}, top)
	if err != nil {
		return err
	}
	current := func() *localtier.Writer { return db.writer.Epoch().Writer }
	db.meter.WatchWriter(stack.Writing{Writer: current, Auditor: aud, Room: room})
	for _, task := range tasks {
		db.run(task.Name, task.Run)
	}
	db.run("auditor", func(ctx context.Context) error {
		defer volumes.BeginAuditor(ctx, n, aud.ID)(context.WithoutCancel(ctx))
		return aud.Run(ctx)
	})
	return nil
}

// run starts a background task whose failure stops the DB.
func (db *DB) run(name string, task func(context.Context) error) {
	db.background.Go(func() (failure error) {
		if err := task(db.life); err != nil && db.life.Err() == nil {
			failure = fmt.Errorf("the %s stopped: %w; close the DB and open it again", name, libraryError{err})
			db.cancel(failure)
		}
		return failure
	})
}

// Close interrupts calls in flight, uploads pending rows for up to 30 seconds and releases the
// shards. Rows that it cannot upload stay in Options.Dir, and the next Open uploads them.
// Further calls to Close return the same result.
func (db *DB) Close() error { return db.close() }

func (db *DB) shutdown() error {
	db.mu.Lock()
	db.cancel(ErrClosed)
	db.mu.Unlock()
	db.requests.Wait()
	err := db.background.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	err = errors.Join(err, db.writer.Close(ctx))
	if db.node != nil {
		err = errors.Join(err, db.node.Close())
	}
	return err
}

// Credentials sign the requests to a bucket: an AccessKey and a SecretKey, and for temporary ones a
// SessionToken and the time when it Expires.
type Credentials = objstore.Credentials

// CredentialsFunc returns the credentials for a store, which is a bucket's URL without its class. It is
// called by Open, shortly before its last result expires, and when the store reports that it has. It
// must be safe for concurrent use. The text of its error is never shown, but errors.Is finds it.
type CredentialsFunc func(ctx context.Context, store string) (Credentials, error)

// StaticCredentials uses the same keys for all buckets. The session token may be empty.
func StaticCredentials(accessKey, secretKey, sessionToken string) CredentialsFunc {
	return func(context.Context, string) (Credentials, error) {
		return Credentials{AccessKey: accessKey, SecretKey: secretKey, SessionToken: sessionToken}, nil
	}
}

// defaultLogger reports faults of background work, such as failing uploads, which no call returns.
func defaultLogger() *slog.Logger { return slog.New(warningsOnly{slog.Default().Handler()}) }

// warningsOnly keeps routine events out of the program's log.
type warningsOnly struct{ slog.Handler }

func (h warningsOnly) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}

func (h warningsOnly) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningsOnly{h.Handler.WithAttrs(attrs)}
}

func (h warningsOnly) WithGroup(name string) slog.Handler {
	return warningsOnly{h.Handler.WithGroup(name)}
}

// libraryError is an error of the code that the library shares with the command line. It names
// Options instead of flags.
type libraryError struct{ cause error }

func (e libraryError) Error() string { return advice.ForLibrary(e.cause) }
func (e libraryError) Unwrap() error { return e.cause }
