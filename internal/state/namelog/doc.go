// Package namelog remembers the latest purges and undeletes, for those who hold copies of a stream's rows.
//
// Each kind has up to 256 state records, one for each group of names. An entry has only a hash of its
// name, because it outlives a purged stream. A full group drops its oldest entry and keeps that entry's
// time, so a reader can tell whether it has missed any.
package namelog
