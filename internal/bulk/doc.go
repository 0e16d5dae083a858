// Package bulk appends the rows of a file or pipe in batches, in order within each stream. It reads
// ahead while a batch is in flight, and sends through the client's MultiAppender, as the Go client's
// and the embedded library's bulk loads do. After a failure, it reports where each stream must resume.
package bulk
