package postgres

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// reloadCredentials reads the password file and the TLS files again for a new connection.
func (o *Options) reloadCredentials(_ context.Context, c *pgx.ConnConfig) error {
	fresh, err := pgconn.ParseConfig(o.DSN)
	if err != nil {
		o.Logger.Warn("cannot read the catalog's credentials again; using those from the start", "error", err)
		return nil
	}
	sameHost := func(a, b *pgconn.FallbackConfig) bool { return a.Host == b.Host && a.Port == b.Port }
	if fresh.Host != c.Host || fresh.Port != c.Port || fresh.User != c.User || !slices.EqualFunc(fresh.Fallbacks, c.Fallbacks, sameHost) {
		return nil // a changed service file or environment now describes another login
	}
	if fresh.Password != "" { // empty while the file is being rewritten
		c.Password = fresh.Password
	}
	c.TLSConfig, c.Fallbacks = fresh.TLSConfig, fresh.Fallbacks
	return nil
}

// loginRefused reports whether a server rejected the role or its password.
func loginRefused(err error) bool {
	var connect *pgconn.ConnectError
	return errors.As(err, &connect) && slices.Contains([]string{codePassword, codeNoLogin, codeNoRight}, codeOf(err))
}

// A process that only reads gets no error from a server that has stopped being the primary. It
// therefore replaces its connections, which resolves the address and chooses the host again.
const (
	readOnlyServerLifetime = 20 * time.Second
	// readerLifetime is for a former primary that still accepts writes. Until it ends, the
	// comparison with the bucket makes outdated reads fail.
	readerLifetime = 5 * time.Minute
	connectedKey   = "strandline.connected"
)

// followPrimary makes a reader's pool leave a server that is read-only after lifetime.
func followPrimary(config *pgxpool.Config, lifetime time.Duration) {
	config.MaxConnLifetime = min(config.MaxConnLifetime, readerLifetime)
	config.PrepareConn = func(_ context.Context, c *pgx.Conn) (bool, error) {
		conn := c.PgConn()
		connected, ok := conn.CustomData()[connectedKey].(time.Time)
		if !ok {
			conn.CustomData()[connectedKey] = time.Now()
			return true, nil
		}
		// The server reports changes of both settings with its next response.
		readOnly := conn.ParameterStatus("in_hot_standby") == "on" || conn.ParameterStatus("default_transaction_read_only") == "on"
		return !readOnly || time.Since(connected) < lifetime, nil
	}
}
