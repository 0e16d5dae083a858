// Package staterules holds the rules of catalog.StateStore that all implementations share:
// the validation of a batch, the comparison of versions, and the bounds and paging of a
// listing. It does no I/O. Each catalog calls it inside its own transaction.
package staterules
