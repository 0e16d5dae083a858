// Package salvage appends the rows of a quarantined directory to the log again, each at most once.
//
// It has two sides, which can run in different processes:
//
//	Run    reads the directory, leaves out what must not return, and sends the other frames one by one
//	Guard  belongs to a shard of the open epoch, and repeats the checks that a concurrent append or delete can outdate
//
// Run leaves out rows that were deleted or erased (filter.go, unsearched.go), that the log has again
// (resent.go, recovered.go), and that Kafka's rules forbid (topics.go, order.go). It records those rows
// (lists.go) and then its progress (progress.go) in the directory. After a crash it sends the frames since
// then again, and the shard recognises them as retries (frame.go).
//
// The package does not decide which rows the chain lacks. That is the verdict of package localtier.
package salvage
