// Package catalogrows counts the rows of a PostgreSQL catalog by kind, and checks each kind against its bound.
//
// A kind is a table, a duty's markers, a family of state records, or the part of one of these that is history.
// History has a bound in time or number, which Census.Check verifies. Every other kind is live: it follows the
// data and the clients, so the soak requires it to stay level. A row of no known kind is a finding.
//
// A test compares the kinds and their bounds with "History in the catalog" in docs/internals/catalog-rows.md.
package catalogrows
