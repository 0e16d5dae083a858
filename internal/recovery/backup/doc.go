// Package backup copies snapshots of a running deployment to another store, and restores them.
//
//	strandline-backup       the deployment that the destination belongs to
//	data/KEY.HASH           one version of a source object
//	snapshots/ID.full       a manifest that lists every object of a snapshot
//	snapshots/ID.BASE.diff  a manifest that lists the differences from a full one
//
// Every object is created once, and a manifest is written after the objects that it names. Only a
// prune deletes. docs/internals/backup-format.md describes the format.
package backup
