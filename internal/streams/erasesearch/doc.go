// Package erasesearch finds the rows that an erasure deletes, and commits their positions with a receipt.
//
// [Searcher.Find] changes nothing, and has these steps:
//
//  1. List the selected streams, and the ends of their chains (selection.go).
//  2. Test every published row up to those ends, in a few goroutines (lanes.go). Rows that are given by
//     position or offset match too (given.go).
//  3. In compacted topics, add the older values of the keys whose newest value matched, and the cleaned
//     values that a slot still has (keys.go).
//
// Every read is a query of package chainread. The search adds only the handling of damage: it reports the
// range as unchecked, and continues after it (read.go).
//
// [Searcher.Commit] then stores the positions, the receipt and a record of the search in one transaction.
// Package erasure has their formats, and hides the rows from every read.
//
// The caller checks rights, and has the owners publish their rows before the search.
package erasesearch
