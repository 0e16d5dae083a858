// Package mirrortable defines the catalog's part of ack=mirrored: a copy of the bytes that a
// shard's owner has fsynced but not yet published. Package mirror encrypts and decodes them.
//
// Each chain has a gate, which names the term that may add pieces. Every catalog with a mirror
// enforces three rules:
//
//  1. AcquireChain closes the gate, so every later owner sees the same pieces.
//  2. Only absorbing a slot of the chain's current term opens it (catalog.GateAfter), so no late slot or
//     fence of an older term can displace mirrored rows.
//  3. AbsorbSlot never passes mirrored rows (catalog.CheckMirroredAbsorb). It deletes the pieces that the slot
//     replaces (catalog.ReplacesPieces) in the same transaction.
//
// PostgreSQL and the in-memory catalog have a mirror. SQLite shares the writer's disk, and has none.
package mirrortable
