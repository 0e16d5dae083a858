package postgres

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
)

// A restart shows every commit that was waiting for the synchronous standby. A process that can
// write therefore reads nothing from a server until that server has acknowledged one commit to it.
const (
	// serverKey is where a writable connection's custom data holds its serverRun.
	serverKey = "strandline.server"
	// emptyCommit is one transaction that leaves nothing behind. It writes, so it waits for the standby.
	emptyCommit = "INSERT INTO auditor VALUES ('%[1]s', 0); DELETE FROM auditor WHERE id = '%[1]s'"
	// emptyCommitWait exceeds stalledAfter, so that the next attempt sees an abandoned one and adds no session.
	emptyCommitWait = 5 * time.Second
)

// serverRun is what a connection found when it was opened.
type serverRun struct {
	session     catalog.Session
	synchronous bool
}

// restartCheck remembers the server whose commits from before its start are known to be durable.
type restartCheck struct {
	running   sync.Mutex
	confirmed atomic.Pointer[catalog.Session]
}

// confirmRestart returns errNoStandby until the standby has everything that c's server started with.
func (d *DB) confirmRestart(ctx context.Context, c *pgx.Conn) error {
	if d.readOnly {
		return nil
	}
	server := serverOf(c)
	if last := d.restart.confirmed.Load(); last != nil && *last == server.session {
		return nil
	}
	if server.synchronous {
		err := d.commitNothing(ctx, c)
		switch codeOf(err) {
		case codeNoTable, codeNoRight, codeReadOnly:
			return nil // this process cannot write after all, which its first write reports
		}
		if err != nil {
			return err
		}
	}
	d.restart.confirmed.Store(&server.session)
	return nil
}

// serverOf needs a writable connection.
func serverOf(c *pgx.Conn) *serverRun { return c.PgConn().CustomData()[serverKey].(*serverRun) }

func (d *DB) commitNothing(ctx context.Context, c *pgx.Conn) error {
	if !d.restart.running.TryLock() {
		return errNoStandby // waiting here would occupy the whole pool
	}
	defer d.restart.running.Unlock()
	d.commits.abandoned.Store(true) // by an earlier process; one that keeps restarting must not add a session each time
	if err := d.commits.admit(ctx, c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), emptyCommitWait)
	defer cancel()
	err := d.commits.commit(c, func() error {
		_, err := c.Exec(ctx, fmt.Sprintf(emptyCommit, rand.Text()))
		return err
	})
	if ctxErr(err) || noticesOf(c).warning() != "" {
		return errNoStandby
	}
	return err
}
