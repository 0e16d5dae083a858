// Package witness detects a catalog that has lost commits, for example after a backup was
// restored or a lagging standby was promoted.
//
// The catalog and the bucket each hold a Mark. Before a process does anything irreversible
// on the strength of a commit, it
//
//  1. commits the next mark to the catalog, which is allowed only while both marks are equal;
//  2. copies that mark to the bucket with If-Match, which any process may complete;
//  3. reads its commit again, because the catalog may have lost it before step 1.
//
// A healthy catalog is therefore never behind the bucket, wherever a process crashes. A catalog
// that lost a published mark can never catch up, because it cannot repeat the random nonce.
//
// The bucket's mark can rotate over several keys (rotation.go).
//
// Registering a slot does not advance the mark, since it can be replayed from the bucket.
// CheckChain finds such losses, and those of deployments whose processes predate the witness.
package witness
