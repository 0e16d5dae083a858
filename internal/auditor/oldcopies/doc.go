// Package oldcopies finds the objects that may still have rows which the catalog no longer serves. The
// cleaner needs that before it drops a tombstone or an abort, and the check of a receipt before it completes one.
//
//	list.go       the listing of some streams, packs and slots
//	unlisted.go   the objects that a listing omits
//	deadlines.go  how the auditor is asked to delete a copy
//
// The package reads no object, and deletes nothing.
package oldcopies
