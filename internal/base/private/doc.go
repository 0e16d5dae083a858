// Package private keeps stored data from the other users of a machine. It has the modes of every file
// and directory that may hold rows, names or keys, and closes those that were created more openly.
//
// The group keeps read access, which is how an operator admits a reader under another account.
package private
