package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
)

// searchPathOption matches search_path in the options parameter, where a backslash escapes a space.
var searchPathOption = regexp.MustCompile(`(^|\s)(-c\s*|--)search[_-]path=(\\.|\S)*`)

// setKeepalives makes the server free the sessions of a dead host, and those that we abandoned during a network fault.
const setKeepalives = "SET tcp_keepalives_idle = 30; SET tcp_keepalives_interval = 10; SET tcp_keepalives_count = 3"

// connConfig is the driver's configuration and what this package adds to it.
type connConfig struct {
	*pgxpool.Config
	dialer *dialer
	pooler poolerSetting
}

func poolConfig(opt *Options) (*connConfig, error) {
	config, err := pgxpool.ParseConfig(opt.DSN)
	if err != nil {
		// The driver's error has the DSN without its password.
		return nil, catalog.Invalid("Open", "DSN: %v", err)
	}
	config.MaxConns = int32(min(opt.MaxConns, 1000))
	c := config.ConnConfig
	c.Tracer = opt.Tracer
	if c.ConnectTimeout == 0 {
		c.ConnectTimeout = connectTimeout
	}
	pooler, err := takePoolerSetting(c.RuntimeParams)
	if err != nil {
		return nil, err
	}
	dialer := newDialer(c.ConnectTimeout, opt.StatementTimeout)
	dialer.latency = cmp.Or(opt.Watch, dialer.latency)
	c.DialFunc, c.OnPgError = dialer.dial, noteShortages(dialer.latency, c.OnPgError)
	c.ValidateConnect = hostValidator(&c.Config, opt.ReadOnly)
	if c.RuntimeParams["application_name"] == "" {
		c.RuntimeParams["application_name"] = "strandline"
	}
	if path := c.RuntimeParams["search_path"]; path != "" && path != opt.Schema || searchPathOption.MatchString(c.RuntimeParams["options"]) {
		opt.Logger.Warn("search_path in the catalog URL is ignored; use --catalog-schema to choose the schema of a new deployment", "schema", opt.Schema)
	}
	// prepareConn sets these, and PgBouncer rejects them as start-up parameters.
	for _, name := range []string{"search_path", "statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout", "client_min_messages"} {
		delete(c.RuntimeParams, name)
	}
	if c.RuntimeParams["options"] = searchPathOption.ReplaceAllString(c.RuntimeParams["options"], ""); strings.TrimSpace(c.RuntimeParams["options"]) == "" {
		delete(c.RuntimeParams, "options")
	}
	c.OnNotice = hear
	config.BeforeConnect = func(ctx context.Context, login *pgx.ConnConfig) error {
		refuseCommitCancels(login)
		login.ConnectTimeout = dialer.loginTimeout()
		return opt.reloadCredentials(ctx, login)
	}
	config.AfterConnect = opt.prepareConn
	config.ShouldPing, config.BeforeClose = shouldPing, expectPromptResponse
	if opt.ReadOnly {
		followPrimary(config, readOnlyServerLifetime)
	}
	return &connConfig{config, dialer, pooler}, nil
}

// hostValidator chooses among the hosts of the DSN. A reader prefers a writable server and
// otherwise takes the primary. It does not fail over to a standby, which may lag without limit.
func hostValidator(c *pgconn.Config, readOnly bool) pgconn.ValidateConnectFunc {
	validate := c.ValidateConnect
	if validate == nil {
		several := slices.ContainsFunc(c.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.Host != c.Host || f.Port != c.Port })
		if readOnly && !several {
			return nil
		}
		validate = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	if !readOnly {
		return validate
	}
	return func(ctx context.Context, conn *pgconn.PgConn) error {
		err := validate(ctx, conn)
		if errors.Is(err, pgconn.ErrReadOnlyConnection) {
			// On a primary this returns the error that makes pgx keep the host as a second choice.
			if second := pgconn.ValidateConnectTargetSessionAttrsPreferStandby(ctx, conn); second != nil {
				return second
			}
		}
		return err
	}
}

// askServer also returns synchronous_commit. It leaves the session, database and pid zero if the role may
// not look them up, because reading the catalog needs no such right.
func askServer(ctx context.Context, c *pgx.Conn) (server serverRun, commits string, err error) {
	const settings = "SELECT current_setting('synchronous_commit'), " + isSynchronous
	const session, database = ", (" + askSession + ")", ", (" + askDatabaseOID + ")"
	err = c.QueryRow(ctx, settings+session+database+", pg_backend_pid()", pgx.QueryExecModeExec).Scan(&commits, &server.synchronous, &server.session, &server.database, &server.pid)
	if codeOf(err) == codeNoRight {
		err = c.QueryRow(ctx, settings+session+database).Scan(&commits, &server.synchronous, &server.session, &server.database)
	}
	if codeOf(err) == codeNoRight {
		err = c.QueryRow(ctx, settings+session).Scan(&commits, &server.synchronous, &server.session)
	}
	if codeOf(err) == codeNoRight {
		err = c.QueryRow(ctx, settings).Scan(&commits, &server.synchronous)
	}
	return server, commits, err
}

// prepareConn configures every new connection, which after a failover leads to another server.
// Session settings override those of the role, the database and the server, also after a reload.
func (o *Options) prepareConn(ctx context.Context, c *pgx.Conn) error {
	noticesOf(c).reset(c)
	settings := []string{
		"search_path = " + pgx.Identifier{o.Schema}.Sanitize(),
		fmt.Sprint("statement_timeout = ", max(1, o.StatementTimeout.Milliseconds())),
		fmt.Sprint("lock_timeout = ", max(1, o.LockTimeout.Milliseconds())),
		fmt.Sprint("idle_in_transaction_session_timeout = ", idleTimeout.Milliseconds()),
		// Only a warning reveals a cancelled wait for the synchronous standby.
		"client_min_messages = warning",
		// Single queries run without BEGIN, and a standby refuses SERIALIZABLE.
		"default_transaction_isolation = 'read committed'",
		// Keep the planner on the indexes. A plan made for a new, empty table stays cached while
		// the table grows to millions of rows.
		"enable_seqscan = off", "enable_hashjoin = off", "enable_mergejoin = off", "jit = off",
		// A row security policy that hid refs would make live objects look unreferenced, and
		// their rows lost. With row_security off, such a query fails instead.
		"row_security = off",
	}
	server, commits, err := askServer(ctx, c)
	if err != nil {
		return err
	}
	c.PgConn().CustomData()[serverKey] = &server
	if !o.ReadOnly {
		if commits != "on" && commits != "remote_apply" {
			return fmt.Errorf("%w: PostgreSQL has synchronous_commit = %s, so a crash loses what it acknowledged; set it to on (ALTER SYSTEM, ALTER ROLE or ALTER DATABASE … SET synchronous_commit = on)",
				catalog.ErrInvalid, commits)
		}
		settings = append(settings, "synchronous_commit = "+commits)
	}
	if _, err := c.Exec(ctx, "SET "+strings.Join(settings, "; SET ")+"; "+setKeepalives+"; "+markCurrent); err != nil || !o.ReadOnly {
		return err
	}
	return admitPolicies(ctx, c)
}
