// Package limittest tests a time limit from both sides, in virtual time.
//
// Tests state each limit as the documentation does, and not through the product's constants.
package limittest
