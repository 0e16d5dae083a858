// Package snapshot lists the objects of a running deployment so that a rebuild recovers a consistent
// deployment from them. It only reads the buckets, and needs no catalog.
//
// Listings are not atomic, so a round lists objects before those that they depend on.
// docs/internals/backup-format.md explains each step.
package snapshot
