// Package cleaned stores how far each partition of a compacted topic is cleaned, and when its rows
// were first seen. All times are the catalog's, because row timestamps come from producers.
// It also stores how far the removal of aborted transactions has come.
//
// A rebuild drops the records. It may choose uncleaned copies, so cleaning then starts again.
package cleaned
