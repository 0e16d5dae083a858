// Package streambatch has catalog operations on many streams. catalog.Catalog cannot grow, so each
// function uses the catalog's method of the same name if it has one, and otherwise gets the same
// result with one operation per stream.
//
// It also stores batches of events, and has the rule by which every catalog expires them.
package streambatch
