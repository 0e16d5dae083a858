package postgres

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// errRowSecurity means that a policy may hide rows from this role.
var errRowSecurity = errors.New("a row security policy may hide catalog rows")

const rowSecurityNext = "; disable row security on the catalog's tables, or give this role BYPASSRLS; " +
	"for a role that only reads, a USING (true) policy on every table with row security also works"

// policiesShowAll is true if row security applies to the catalog's tables and cannot hide a row:
// each such table has a permissive USING (true) policy for this role, and no restrictive condition.
const policiesShowAll = `SELECT coalesce(bool_and(coalesce((
		SELECT bool_or(polpermissive AND qual = 'true') AND bool_and(polpermissive OR qual = 'true')
		FROM pg_policy, pg_get_expr(polqual, polrelid) qual
		WHERE polrelid = c.oid AND polcmd IN ('r', '*')
		AND EXISTS (SELECT FROM unnest(polroles) r WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END)
	), false)), false)
	FROM unnest($1::text[]) name, pg_class c WHERE c.oid = to_regclass(name) AND row_security_active(c.oid)`

// underPolicies is the key in a connection's custom data that marks it as having row_security on.
const underPolicies = "strandline.underPolicies"

// admitPolicies turns row_security back on for a reader whose policies show every row.
func admitPolicies(ctx context.Context, c *pgx.Conn) error {
	var showAll bool
	err := c.QueryRow(ctx, policiesShowAll, relations).Scan(&showAll)
	if codeOf(err) == codeNoRight {
		return nil // the role may not inspect policies, so none is trusted
	}
	if err != nil || !showAll {
		return err
	}
	c.PgConn().CustomData()[underPolicies] = true
	_, err = c.Exec(ctx, "SET row_security = on")
	return err
}

// recheckPolicies fails the transaction if the policies that admitPolicies accepted have changed.
func (t *tx) recheckPolicies(b *pgx.Batch) {
	if t.c.PgConn().CustomData()[underPolicies] == nil {
		return
	}
	b.Queue(policiesShowAll, relations).QueryRow(func(row pgx.Row) error {
		var showAll bool
		if err := row.Scan(&showAll); err != nil || showAll {
			return err
		}
		return errRowSecurity
	})
}

// blockedByPolicy goes by the server's routine, because the code is that of any missing privilege
// and the message may be translated.
func blockedByPolicy(err error) bool {
	var e *pgconn.PgError
	return errors.Is(err, errRowSecurity) || errors.As(err, &e) && e.Code == codeNoRight && e.Routine == "check_enable_rls"
}
