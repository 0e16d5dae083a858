// Package erasure stores which rows were erased, and the receipts of erasures and purges.
//
// An erasure commits the positions of its rows, never what it searched for. Readers treat those
// positions, the mask, as gaps. The mask stays after the cleaner has removed the bytes, so an old
// object, disk or cache cannot bring a row back (I17).
//
//	erasure/head                    the serial of the last commit; absent if nothing was ever erased
//	erasure/rows/CHAIN/SERIAL.PART  a page of entries, named after the commit that started it
//	erasure/searches/               which rows each erasure could search; see SearchRecord
//
// A reader's view is at most Lease old, and an erasure waits for Wait before it is acknowledged.
// An unreadable head or page fails reads with catalog.ErrCorrupt.
//
// The package neither searches rows nor rewrites objects. internal/auditor/cleaner removes the bytes,
// and internal/auditor/receipts completes the receipts.
package erasure
