// Package receipts completes the receipts of erasures and purges, once no bucket has a copy of their
// rows. Until then it stores why each one is pending, and has the copies that it finds deleted soon.
//
// The auditor calls Checker.Run in its clean duty, after package cleaner has removed the erased rows.
// Any number of auditors may do so at once. Package erasure defines the records.
//
//	checker.go   Checker, the entry point; host.go: what it needs from the auditor
//	round.go     when a receipt is checked, and how the result is stored
//	prefixes.go  the streams that a receipt covers by their prefix
//	check.go     why it is pending, as far as the catalog shows
//	search.go    the listing of every bucket
//	object.go    whether an object is a copy
//
// The package never writes or deletes a data object itself.
package receipts
