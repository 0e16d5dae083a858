// Package cleaner decides when a partition of a compacted topic is cleaned, and which of its rows are
// dead. It does no I/O of its own: the auditor runs it, and package settle reads and rewrites the rows.
//
//	partition.go     when cleaning is due, and what is recorded afterwards
//	decide.go        the passes over the rows
//	keytable.go      the last position of each key, in bounded memory
//	runs.go          the positions of dead rows
//	transactions.go  open transactions, and aborted rows in any topic
package cleaner
