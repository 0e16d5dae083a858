// Package bucketindex reads a deployment without its catalog. It takes a snapshot of the buckets, or
// loads one from a backup, and runs a rebuild on a view of it into a temporary catalog.
//
// It sends no write to a bucket. An index never changes: it has the rows that were uploaded, and the
// deletes that were acknowledged, before its moment. It does not keep an auditor or a prune from
// deleting an object, after which reads of that object fail with ErrOutdated.
package bucketindex
