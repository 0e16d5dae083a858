// Package azurestore is the objstore.Driver for Azure Blob Storage. Importing it registers the URLs
//
//	azblob://CONTAINER/PREFIX?account=NAME
//
// It has been tested on the Azurite emulator only.
//
// # Uploads
//
// Azure has no upload IDs and no abort. All writers of a blob share its uncommitted blocks, and any
// write of the blob discards them. So the driver names each block after its upload:
//
//	ID.begin   one byte, staged by CreateUpload
//	ID.00001   a part
//	ID.abort   one byte, staged by Abort
//
// An upload is live while it has the first block and lacks the last. Any process can read that from
// the block list, and a commit leaves nothing to clean up.
//
// # Aborts
//
// Uncommitted blocks would keep rows for a week. Deleting the blob removes them, but could delete
// what a rival has just committed. Abort therefore creates an empty placeholder blob, on condition
// that no blob exists, and deletes that by its ETag. A placeholder that a crash leaves is not an
// object: reads and listings omit it, create-once writes replace it, and ListUploads reports it.
//
// Abort only marks the upload if the key has an object or another live upload, or if the container
// is immutable. Its blocks then remain until the key is next written, deleted or cleared, and a commit
// that was already sent can still succeed under its condition, as a delayed Put can.
//
// The driver does not copy ranges within the store, because the emulator cannot test that.
package azurestore
