// Package mirror turns the unpublished bytes of segment files into encrypted pieces for the
// catalog, and back. Package mirrortable has the rules for storing them.
//
// A database keeps deleted rows in its files, its log and its backups, so it gets only
// ciphertext. The keys are objects in the bucket, and deleting one erases every copy of its pieces.
//
//	key object   meta/mirror/<key ID>: version 1, then 32 random bytes
//	piece        version 1, then AES-256-GCM (nonce, ciphertext, tag) of: codec, then frames
//
// The cipher also authenticates a piece's place: its segment, byte offsets and seqs.
//
// Enable and Disable switch a deployment's mirror. The package does not decide when rows are sent or published.
package mirror
