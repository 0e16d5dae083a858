// Package bucketmove moves a deployment's first standard bucket to another store, and keeps its catalog.
//
// Directory moves a stopped deployment's directory, which it renames first. Live moves any bucket,
// and records each step by a conditional write of a deployment ID object:
//
//  1. Mark the new bucket as incomplete, and copy until the writers and auditors have stopped.
//  2. Mark the old bucket as closed, and copy until a pass finds no difference. Cancel undoes this.
//  3. Check the copy against the catalog, and mark the old bucket as moved. This commits the move, and
//     nothing is copied afterwards.
//  4. Revoke the old bucket's witness, and remove the new bucket's mark.
//
// No process opens a marked bucket, so at most one of the two is usable at any time.
package bucketmove
