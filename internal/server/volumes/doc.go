// Package volumes records whether a writer's data directory can be deleted.
//
// Only the writer can tell, because only it sees the disk. A directory gets an ID at its first
// use, and has one state record:
//
//	start   before anything is acknowledged, the record loses its verdict
//	stop    the last process on the directory checks every shard and the quarantine, and stores a verdict
//
// A crash therefore leaves no verdict, and a rebuild no record. Neither reads as safe.
//
// [BeginAuditor] uses the same directory locks to tell that an auditor was killed.
package volumes
