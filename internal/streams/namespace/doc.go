// Package namespace separates the producers of tokens that are limited to different streams. A
// stored producer name starts with its namespace, which is "~t", 12 characters and a slash. Names
// without one are in the namespace "".
//
// It also names the requests whose batches share one entry of a producer table.
package namespace
