// Package cleaner removes replaced rows from compacted topics, aborted rows from any topic, and erased
// rows from any stream. It decides which rows are dead and when they are removed, and keeps its progress
// in the catalog. Package receipts checks that no copy of erased rows remains.
//
// It never writes or deletes a data object itself. The auditor calls Cleaner.Run and provides a Host,
// through which package settle reads and rewrites the rows. Any number of auditors may do so at once.
//
// A pass:
//
//	cleaner.go       Cleaner, the entry point; host.go: what it needs from the auditor
//	pass.go          the compacted topics, divided by shard
//	shard.go         which partitions of a shard need a plan
//	plan.go          their refs, after settling the slots that cannot wait
//	batch.go         the rewrite, and the deadlines of the old copies
//	tombstones.go    when tombstones expire; oldcopies.go: the search for older values
//	abortround.go    the steps before an abort is forgotten; abortrows.go: its rows
//	deadrows.go      the rewrite of aborted or erased rows
//	erased.go        the streams with erased rows; erasedbound.go: dropping their old positions
//	erasedrace.go    when other jobs wait for that rewrite
//	timeouts.go      overdue transactions
//	compacted.go     the objects that tail-fill leaves to cleaning
//
// The decisions about one partition, which do no I/O of their own:
//
//	partition.go     when cleaning is due, and what is recorded afterwards
//	decide.go        the passes over the rows
//	keytable.go      the last position of each key, in bounded memory
//	runs.go          the positions of dead rows
//	transactions.go  open transactions
package cleaner
