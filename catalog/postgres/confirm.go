package postgres

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/standby"
)

const (
	// serverKey is where a connection's custom data holds its serverRun.
	serverKey = "strandline.server"
	// isSynchronous is true on a server whose commits wait for a standby.
	isSynchronous = "(current_setting('synchronous_standby_names') <> '' AND NOT pg_is_in_recovery())"
	// hasWritten is true in a transaction that has changed or locked a row, so that its commit waits.
	hasWritten = "txid_current_if_assigned() IS NOT NULL"

	// emptyMessage changes no table but writes to the WAL, so its commit waits for the standby.
	// By default every role may run it, also in a read-only transaction.
	emptyMessage = "SELECT set_config('synchronous_commit', 'on', true), pg_logical_emit_message(true, 'strandline', ''::text)"
	// emptyWrite does the same for a role that may write, but may not call that function.
	emptyWrite = "INSERT INTO auditor VALUES ('%[1]s', 0); DELETE FROM auditor WHERE id = '%[1]s'"
	// emptyCommitWait exceeds stalledAfter, so that other processes see the stall and add no session.
	emptyCommitWait = 5 * time.Second
)

// serverRun is what a connection knows about its server.
type serverRun struct {
	session     catalog.Session
	database    int64 // its OID
	pid         int32 // of the backend; a proxy announces another at login
	synchronous bool  // as of the latest transaction, because a reload can change it
}

func serverOf(c *pgx.Conn) *serverRun { return c.PgConn().CustomData()[serverKey].(*serverRun) }

// readCheck is the state of confirm.
type readCheck struct {
	standby.Acknowledged
	first      sync.Once
	noMessages atomic.Bool // the server refuses emptyMessage
	stalled    atomic.Bool // the last empty commit timed out
	probing    sync.Mutex  // admits one empty commit at a time while stalled
}

// resultDigest hashes the queries of a transaction and their rows. A nil one does nothing.
type resultDigest struct{ queries, rows *xxhash.Digest }

// query needs arguments without pointers, whose addresses it would hash.
func (r *resultDigest) query(sql string, args []any) {
	if r != nil {
		fmt.Fprintf(r.queries, "%s%#v", sql, args)
		_, _ = r.rows.WriteString(";") // keeps the rows of two queries apart
	}
}

func (r *resultDigest) row(rows pgx.Rows) {
	if r == nil {
		return
	}
	var size [8]byte
	for _, value := range rows.RawValues() {
		binary.BigEndian.PutUint64(size[:], uint64(len(value)))
		_, _ = r.rows.Write(size[:]) // a hash never fails
		_, _ = r.rows.Write(value)
	}
}

// observe makes a transaction note what it reads, if that can save confirm a commit.
func (t *tx) observe() {
	if t.begin == beginWrite || !serverOf(t.c).synchronous {
		t.seen.Incomplete = true
		return
	}
	t.digest = &resultDigest{xxhash.New(), xxhash.New()}
}

// confirm follows every transaction, and returns its outcome once the standby has what that rests on.
// It uses the transaction's connection, because a commit on a promoted standby would prove nothing.
func (d *DB) confirm(ctx context.Context, t *tx, outcome error) error {
	server := serverOf(t.c)
	if !server.synchronous || !t.begun || t.unconfirmed {
		return outcome
	}
	if outcome == nil && t.wrote {
		return nil // its own commit has waited
	}
	if outcome != nil && !isRefusal(outcome) {
		return outcome
	}
	// The first read after a restart or a change of the schema is always confirmed.
	run := string(server.session)
	if run == "" { // any new connection may follow a restart
		run = fmt.Sprintf("%d %x", t.c.PgConn().PID(), t.c.PgConn().SecretKey())
	}
	t.seen.Result(xxhash.Sum64String(run), uint64(t.version))
	if t.digest != nil {
		t.seen.Result(t.digest.queries.Sum64(), t.digest.rows.Sum64())
	}
	if err := d.reads.Confirm(ctx, t.seen, func() error { return d.commitNothing(ctx, t.c) }); err != nil {
		return err
	}
	return outcome
}

// isRefusal reports whether an error describes the catalog's contents, like a conflict or a missing stream.
func isRefusal(err error) bool {
	failed := codeOf(err) != "" || conflicted(err) || gone(err) || ctxErr(err)
	return !failed && !errors.Is(err, catalog.ErrUnavailable) && !errors.Is(err, catalog.ErrAmbiguous)
}

// commitNothing returns errNoStandby unless the standby acknowledges an empty commit. Unlike others,
// this commit is cancelled when it times out, because it has nothing to show.
func (d *DB) commitNothing(ctx context.Context, c *pgx.Conn) error {
	if d.reads.stalled.Load() {
		if !d.reads.probing.TryLock() {
			return errNoStandby // waiting here would occupy the whole pool
		}
		defer d.reads.probing.Unlock()
	}
	// A process that keeps being killed during a stall must not leave a session each time.
	d.reads.first.Do(func() { d.commits.abandoned.Store(true) })
	if err := d.commits.admit(ctx, c); err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, emptyCommitWait)
	defer cancel()
	noticesOf(c).forget()
	err := d.sendEmptyCommit(bounded, c)
	switch {
	case ctxErr(err) && ctx.Err() == nil:
		d.reads.stalled.Store(true)
		d.commits.stalledAt.Store(new(time.Now()))
		return errNoStandby
	case err != nil:
		return err
	case noticesOf(c).warning() != "":
		return errNoStandby
	}
	d.reads.stalled.Store(false)
	return nil
}

func (d *DB) sendEmptyCommit(ctx context.Context, c *pgx.Conn) error {
	if c.PgConn().TxStatus() != 'I' {
		return errMoved // the rollback failed, so nothing would commit here
	}
	if !d.reads.noMessages.Load() {
		_, err := c.Exec(ctx, emptyMessage)
		if !isRefusedFunction(err) {
			return err
		}
		if d.readOnly {
			return fmt.Errorf("%w: cannot confirm that the synchronous standby has what was read: %w; grant this role EXECUTE on pg_logical_emit_message", catalog.ErrUnavailable, err)
		}
		d.reads.noMessages.Store(true)
	}
	_, err := c.Exec(ctx, fmt.Sprintf(emptyWrite, rand.Text()))
	return err
}
