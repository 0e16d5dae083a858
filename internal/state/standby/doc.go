// Package standby reports whether the catalog's commits wait for a synchronous standby, and whether
// that standby is missing. It only reads, needs no special privileges, and works while commits hang.
package standby
