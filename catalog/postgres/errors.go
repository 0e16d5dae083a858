package postgres

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/strandline/strandline/catalog"
)

// errMoved: a row that was read without a lock is not what stands any more. Nothing
// happened; the verb is run again and decides anew.
var errMoved = errors.New("a row changed during the transaction")

// SQLSTATE codes that decide something.
const (
	codeByZero       = "22012" // moment refuses
	codeUnique       = "23505"
	codeReadOnly     = "25006" // a standby, or a primary that was demoted
	codeSerialize    = "40001"
	codeDeadlock     = "40P01"
	codePassword     = "28P01"
	codeNoLogin      = "28000"
	codeNoDatabase   = "3D000"
	codeNoRight      = "42501"
	codeNoParameter  = "42704" // of a session that is begun
	codeDiskFull     = "53100"
	codeTooMany      = "53300"
	codeLockTimeout  = "55P03"
	codeCanceled     = "57014"
	codeAdminEnd     = "57P01"
	codeCrash        = "57P02"
	codeCannotAccept = "57P03"
	codeDropped      = "57P04"
	codeInternal     = "XX000"
	codeProtocol     = "08P01" // also every error of PgBouncer itself

	// A prepared statement is missing, or exists already: the session is not the one we had.
	codeNoStatement        = "26000"
	codeDuplicateStatement = "42P05"

	// The session waited for its client for too long, in a transaction, with one, or without
	// one. What was sent behind that was not looked at.
	codeIdleInTx    = "25P03"
	codeTxTimeout   = "25P04"
	codeIdleSession = "57P05"
)

func codeOf(err error) string {
	var e *pgconn.PgError
	if errors.As(err, &e) {
		return e.Code
	}
	return ""
}

// conflicted: the transaction lost against another and certainly did not commit. A
// unique key is one of these: a row came where the verb had seen none.
func conflicted(err error) bool {
	switch codeOf(err) {
	case codeSerialize, codeDeadlock, codeUnique:
		return true
	}
	return errors.Is(err, errMoved)
}

// gone: this server does not serve, or not any more. Another one of the DSN may.
func gone(err error) bool {
	if err == nil || catalog.KindOf(err) != nil || errors.Is(err, errMoved) {
		return false
	}
	code := codeOf(err)
	switch code {
	case codeInternal:
		return noSession(err)
	case codeReadOnly, codeTooMany, codeAdminEnd, codeCrash, codeCannotAccept, codeIdleInTx, codeTxTimeout, codeIdleSession:
		return true
	case "":
		return brokenWire(err)
	}
	return code[:2] == "08"
}

// noSession: the server began no session, for a reason that it has no code for. That says
// nothing of its data: on a full disk it cannot write the file that each new session reads.
func noSession(err error) bool {
	var connect *pgconn.ConnectError
	return codeOf(err) == codeInternal && errors.As(err, &connect)
}

// brokenWire: no server answered, or its answer was cut.
func brokenWire(err error) bool {
	var connect *pgconn.ConnectError // its timeout is not the caller's context
	if errors.As(err, &connect) {
		return true
	}
	var wire net.Error
	return !ctxErr(err) && (errors.As(err, &wire) || pgconn.SafeToRetry(err) || isEOF(err))
}

// kindOf maps an error to one of catalog's kinds, nil if it is none of the server's.
func kindOf(err error) error {
	code := codeOf(err)
	switch {
	case code == codeDiskFull:
		return catalog.ErrNoSpace
	case errors.Is(err, errNoStandby), noSession(err), code == codeNoStatement, code == codeDuplicateStatement:
		return catalog.ErrUnavailable
	case code == codeUnique, code == codeDropped, len(code) == 5 && slices.Contains([]string{"23", "XX"}, code[:2]):
		return catalog.ErrCorrupt
	case conflicted(err), gone(err), code == codeLockTimeout, code == codeCanceled, len(code) == 5 && slices.Contains([]string{"53", "57", "58"}, code[:2]):
		return catalog.ErrUnavailable
	}
	return nil // a statement of ours is wrong, or too much was asked
}

// mapError gives an error its kind, once, with what was being done. Nothing happened.
func mapError(doing string, err error) error {
	if err == nil || catalog.KindOf(err) != nil || errors.Is(err, catalog.ErrRolledBack) {
		return err
	}
	if ctxErr(err) {
		return fmt.Errorf("%w: %s: %w", catalog.ErrUnavailable, doing, err)
	}
	if codeOf(err) == codeNoTable {
		return fmt.Errorf("%w: %s: %w%s", catalog.ErrRolledBack, doing, err, droppedNext)
	}
	if codeOf(err) == codeNoDatabase && doing != "open" { // a restore may be about to create it again
		return fmt.Errorf("%w: %s: %w%s", catalog.ErrUnavailable, doing, err, droppedNext)
	}
	kind := kindOf(err)
	if kind == nil {
		return fmt.Errorf("catalog: %s: %w%s", doing, err, refusedFor(err))
	}
	return fmt.Errorf("%w: %s: %w%s", kind, doing, err, nextStep(kind, err))
}

const fullNext = "; raise max_connections, or lower --catalog-max-conns"

const droppedNext = "; if the database was dropped or restored, stop all processes and run `strandline rebuild` (see docs/recovery.md)"

// nextStep is what an operator may do about it.
func nextStep(kind, err error) string {
	switch code := codeOf(err); {
	case errors.Is(kind, catalog.ErrCorrupt):
		return "; stop all processes, keep a copy of the database, and run strandline rebuild (see docs/recovery.md)"
	case errors.Is(kind, catalog.ErrNoSpace):
		return "; free disk space on the PostgreSQL server"
	case code == codeReadOnly, errors.Is(err, pgconn.ErrReadOnlyConnection):
		return "; no server in the DSN accepts writes: promote one or add the primary, and check default_transaction_read_only"
	case noSession(err):
		return "; PostgreSQL is not accepting sessions: check its log and free disk space"
	case code == codeTooMany:
		return fullNext
	case code == codeLockTimeout, code == codeCanceled:
		return "; the server was too slow or a lock was held for too long: check pg_stat_activity"
	case code == codeNoStatement, code == codeDuplicateStatement:
		return poolModeNext
	case code == codeProtocol && strings.Contains(err.Error(), "unsupported startup parameter"):
		return "; remove that parameter from the DSN and PGOPTIONS, or add it to PgBouncer's ignore_startup_parameters"
	case untrusted(err):
		return "; set sslrootcert in the DSN to the CA that signed the server's certificate, and use a host name that the certificate lists"
	case noTLS(err):
		return "; check the DSN's sslmode and sslrootcert"
	case gone(err):
		return "; check that PostgreSQL is running and that the DSN lists all its hosts"
	}
	return ""
}

// refusedFor is what to do where the server does not let us in, and would not the next time.
func refusedFor(err error) string {
	var connect *pgconn.ConnectError
	switch code := codeOf(err); {
	case code == codePassword:
		return "; set the password in PGPASSWORD, PGPASSFILE or ~/.pgpass, or correct the user; only the files are read again without a restart"
	case code == codeNoLogin:
		return "; correct the DSN's user, or grant it LOGIN and add it to pg_hba.conf"
	case code == codeNoDatabase:
		return "; correct the DSN's database, or create it if this deployment is a new one or you are rebuilding its catalog"
	case blockedByPolicy(err):
		return rowSecurityNext
	case code == codeNoRight:
		return "; name the user that owns the catalog's schema, or GRANT this one what it lacks (a first start: CREATE on the database; reading: USAGE on the schema and SELECT on its tables, again after a rebuild)"
	case code == codeNoParameter && errors.As(err, &connect):
		return "; correct the DSN's parameters"
	}
	return ""
}

// noTLS: the server was reached, and no session of TLS came about. The driver has no kind
// for that.
func noTLS(err error) bool {
	var connect *pgconn.ConnectError
	return codeOf(err) == "" && errors.As(err, &connect) && strings.Contains(err.Error(), "tls error: ")
}

// untrusted reports a rejected server certificate. With sslmode=verify-ca the driver verifies it
// itself, and returns the error of x509.
func untrusted(err error) bool {
	var verification *tls.CertificateVerificationError
	return errors.As(err, &verification) || errors.As(err, new(x509.UnknownAuthorityError))
}

func ctxErr(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
