package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/standby"
)

// Options of a database.
type Options struct {
	// DSN is a URL or a list of key=value, as libpq takes it. Several hosts may be named;
	// of those the one that takes writes is used (target_session_attrs=read-write, unless
	// the DSN says otherwise). ReadOnly also accepts a primary that this role may only read,
	// and a standby if it is the only host. A search_path in it is ignored.
	// pooler=none or pooler=session overrides the detection of a connection pooler. The password
	// file and the TLS files are read again for each new connection.
	DSN string
	// Schema holds everything (default "strandline"); it is created if it is missing.
	Schema string
	// MustExist opens a catalog that stands: ErrNotFound, and nothing made, where there is no
	// schema. ReadOnly is that, brings no schema up, and refuses every writing verb.
	MustExist, ReadOnly bool
	// MaxConns bounds the pool (default 16, or 4 behind a pooler). A verb holds one connection, and waits for one
	// as long as AcquireWait (default 10 s). A writer that mirrors rows opens one more.
	// So does any process while it checks why a response is late.
	MaxConns    int
	AcquireWait time.Duration
	// StatementTimeout bounds each statement (default 30 s), LockTimeout the wait for a
	// lock (default 10 s), both at the server. A connection that is silent for 5 s longer than
	// StatementTimeout counts as lost.
	StatementTimeout time.Duration
	LockTimeout      time.Duration
	// Logger receives warnings about the configuration. It may be nil.
	Logger *slog.Logger
	// Watch is for Strandline's own packages. If set, it receives the latency and the shortages of the server.
	Watch *latency.Database
	// Clock is for tests; nil is the database's.
	Clock func() time.Time
	// WindowRefs is for tests: if positive, it replaces catalog.DefaultWindowRefs and
	// catalog.DefaultPackWindowRefs.
	WindowRefs int
	// Tracer is for tests: it sees every statement.
	Tracer pgx.QueryTracer
}

const (
	// DefaultSchema holds the tables.
	DefaultSchema           = "strandline"
	defaultMaxConns         = 16
	defaultAcquireWait      = 10 * time.Second
	defaultStatementTimeout = 30 * time.Second
	defaultLockTimeout      = 10 * time.Second
	// connectTimeout bounds the attempt at each host of the DSN that says nothing of it.
	connectTimeout = 3 * time.Second
)

// DB implements catalog.Catalog.
type DB struct {
	pool        *pgxpool.Pool
	appendPool  *pgxpool.Pool // see newAppendPool; nil if readOnly
	queue       connQueue     // in front of pool
	appendFull  refusal       // of a connection for appendPool
	commits     commitWatch
	reads       readCheck
	reached     incarnations
	vacuum      vacuumDebt
	reclaim     reclaimer
	mode        mirrorMode
	dialer      *dialer
	watchdog    *watchdog
	ended       endedSessions
	sequences   sequenceCheck
	statements  knownStatements
	lookups     streamLookups
	schema      string
	clock       func() time.Time // nil: the database's
	windowRefs  int
	acquireWait time.Duration
	goneFor     time.Duration
	hook        *hook // nil, but in tests
	readOnly    bool
	pooled      bool                  // there may be a pooler
	serves      bool                  // Open is done
	newer       atomic.Pointer[error] // what moment found
	hasState    atomic.Bool           // the state table is known to exist

	closing sync.RWMutex // held for reading by every verb
	closed  bool
}

var _ catalog.Catalog = (*DB)(nil)

// Open connects, refuses a server that does not keep what it acknowledged, and brings the
// schema up to this build's.
func Open(ctx context.Context, opt Options) (*DB, error) {
	defaultSchema, defaultConns := opt.Schema == "", opt.MaxConns <= 0
	opt = withDefaults(opt)
	if err := ValidateSchema(opt.Schema); err != nil {
		return nil, catalog.Invalid("Open", "schema %q: %v", opt.Schema, err)
	}
	config, err := poolConfig(&opt)
	if err != nil {
		return nil, err
	}
	found, err := inspectServer(ctx, config, opt.Schema, defaultSchema)
	if err != nil {
		return nil, err
	}
	found.warn(&opt)
	opt.Schema = found.schema
	if opt.MustExist || opt.ReadOnly {
		if err := standing(opt.Schema, found.version, opt.ReadOnly); err != nil {
			return nil, err
		}
	}
	if found.pooled {
		sharePooler(config.Config, opt.AcquireWait)
		if defaultConns {
			config.MaxConns = pooledMaxConns
		}
	}
	if !opt.ReadOnly {
		if err := migrate(ctx, config.login(), opt.Schema, migrations); err != nil {
			return nil, err
		}
	}
	d := &DB{dialer: config.dialer, schema: opt.Schema, clock: opt.Clock, windowRefs: opt.WindowRefs, acquireWait: opt.AcquireWait, goneFor: goneFor, readOnly: opt.ReadOnly}
	d.lookups.maxWait = maxShareWait
	d.pooled = found.pooled || config.pooler != poolerAuto
	d.watchdog = newWatchdog(config.Config, d.dialer, opt.Logger)
	d.reached.countOnConnect(config.Config)
	if !opt.ReadOnly {
		d.sequences.checkOnConnect(config.Config)
	}
	d.queue.permits = make(chan struct{}, config.MaxConns)
	if !found.pooled {
		d.queue.renewUnlessFull(config.Config)
	}
	if d.pool, err = pgxpool.NewWithConfig(ctx, config.Config); err != nil {
		return nil, mapError("open", err)
	}
	if !opt.ReadOnly {
		if d.appendPool, err = newAppendPool(ctx, config.Config); err != nil {
			return nil, errors.Join(mapError("open", err), d.Close())
		}
	}
	d.dialer.db.Store(d)
	if _, err := d.Now(standby.Unconfirmed(ctx)); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if !opt.ReadOnly {
		if err := d.ensureState(ctx); err != nil {
			return nil, errors.Join(err, d.Close())
		}
	}
	d.serves = true
	return d, nil
}

func withDefaults(opt Options) Options {
	if opt.Schema == "" {
		opt.Schema = DefaultSchema
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if opt.MaxConns <= 0 {
		opt.MaxConns = defaultMaxConns
	}
	if opt.AcquireWait <= 0 {
		opt.AcquireWait = defaultAcquireWait
	}
	if opt.StatementTimeout <= 0 {
		opt.StatementTimeout = defaultStatementTimeout
	}
	if opt.LockTimeout <= 0 {
		opt.LockTimeout = defaultLockTimeout
	}
	opt.WindowRefs = max(opt.WindowRefs, 0)
	return opt
}

// Close waits for verbs under way.
func (d *DB) Close() error {
	d.closing.Lock()
	defer d.closing.Unlock()
	if !d.closed {
		d.closed = true
		d.reclaim.stop()
		d.pool.Close()
		if d.appendPool != nil {
			d.appendPool.Close()
		}
		d.watchdog.stop()
	}
	return nil
}

// enter keeps the database open while a verb runs.
func (d *DB) enter() error {
	d.closing.RLock()
	if d.closed {
		d.closing.RUnlock()
		return fmt.Errorf("%w: the catalog is closed", catalog.ErrUnavailable)
	}
	return nil
}
