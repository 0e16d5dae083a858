package postgres

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// probeDialTimeout is short because a new attempt resolves the host's name again.
const probeDialTimeout = time.Second

var errSecondChoice = errors.New("another host may be preferable")

// probe is the watchdog's own connection.
type probe struct {
	conn     *pgx.Conn
	endpoint endpoint
	began    time.Time         // before the login
	silent   map[linkWait]bool // at the previous check
}

// openProbe tries all hosts concurrently, with a head start for those that come first in the DSN.
// It returns nil once no connection is overdue.
func (w *watchdog) openProbe() *probe {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	first := make(chan *probe, 1)
	var trying sync.WaitGroup
	for i, e := range endpointsOf(w.config.ConnConfig) {
		trying.Go(func() {
			p := w.awaitHost(ctx, e, time.Duration(i)*probeInterval)
			cancel()
			if p == nil {
				return
			}
			select {
			case first <- p:
			default:
				p.close()
			}
		})
	}
	trying.Wait()
	close(first)
	return <-first
}

func (w *watchdog) awaitHost(ctx context.Context, e endpoint, delay time.Duration) *probe {
	for sleep(ctx, delay) && len(w.overdue()) > 0 {
		p, err := w.connect(ctx, e)
		if err == nil {
			return p
		}
		delay = probeInterval
		if serverFull(err) || loginRefused(err) {
			delay = fullRetry
		}
	}
	return nil
}

func (w *watchdog) connect(ctx context.Context, e endpoint) (*probe, error) {
	login := w.config.ConnConfig.Copy()
	if err := w.config.BeforeConnect(ctx, login); err != nil {
		return nil, err
	}
	e.tryOnly(login)
	configureProbe(login, w.dialer.extend(probeDialTimeout, 1))
	began := time.Now()
	c, err := pgx.ConnectConfig(ctx, login)
	if err != nil {
		return nil, err
	}
	if address, ok := socketOf(c).RemoteAddr().(*net.TCPAddr); ok {
		e.ip = address.IP.String()
	}
	p := &probe{conn: c, endpoint: e, began: began}
	ctx, cancel := context.WithTimeout(ctx, login.ConnectTimeout)
	defer cancel()
	if err := w.config.AfterConnect(ctx, c); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func configureProbe(login *pgx.ConnConfig, dialTimeout time.Duration) {
	dial, validate := login.DialFunc, login.ValidateConnect
	login.Tracer = nil
	login.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return dial(ctx, network, address)
	}
	if validate == nil {
		return
	}
	// A login accepts a second choice only after it has waited for every host, so the probe must not overtake it.
	login.ValidateConnect = func(ctx context.Context, c *pgconn.PgConn) error {
		err := validate(ctx, c)
		if errors.As(err, new(*pgconn.NotPreferredError)) {
			return errSecondChoice
		}
		return err
	}
}

func (p *probe) close() {
	ctx, cancel := context.WithTimeout(context.Background(), probeInterval)
	defer cancel()
	_ = p.conn.Close(ctx)
	_ = socketOf(p.conn).Close() // after an error, the driver would wait for the server to hang up
}

// askWaits returns whether each backend is gone or waits for its client, and whether it waits for a lock.
const askWaits = `SELECT ours.pid, a.pid IS NULL OR (a.wait_event IN ('ClientRead', 'ClientWrite')) IS TRUE, (a.wait_event_type = 'Lock') IS TRUE
FROM unnest($1::int4[]) ours(pid) LEFT JOIN pg_stat_activity a ON a.pid = ours.pid`

// abortSilent closes the connections on which both ends are waiting. That takes two checks, because
// a response may be in flight. It reports whether any backend waits for a lock.
func (p *probe) abortSilent(ctx context.Context, byPID map[int32]linkWait) (anyBlocked bool, err error) {
	err = queryActivity(ctx, p.conn, asObserver, func(b *pgx.Batch) {
		b.Queue(askWaits, slices.Collect(maps.Keys(byPID))).Query(func(rows pgx.Rows) (err error) {
			anyBlocked, err = p.judgeWaits(rows, byPID)
			return err
		})
	})
	return anyBlocked, err
}

func (p *probe) judgeWaits(rows pgx.Rows, byPID map[int32]linkWait) (anyBlocked bool, err error) {
	previous := p.silent
	p.silent = map[linkWait]bool{}
	var pid int32
	var idle, blocked bool
	_, err = pgx.ForEachRow(rows, []any{&pid, &idle, &blocked}, func() error {
		wait := byPID[pid]
		anyBlocked = anyBlocked || blocked
		p.silent[wait] = idle && time.Now().After(wait.deliveredBy)
		if p.silent[wait] && previous[wait] {
			wait.abort()
		}
		return nil
	})
	return anyBlocked, err
}
