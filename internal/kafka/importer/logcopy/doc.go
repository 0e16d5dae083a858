// Package logcopy copies the committed records of Kafka partitions to the same offsets in
// Strandline, and verifies them. It stores no state, and never writes to the source.
//
// Each partition has a goroutine that runs one session after another. A session finds both leaders,
// checks the seam (the target's last records) against the source, and then fetches and appends
// without waiting for acknowledgements. Any error ends it, including a new leader epoch in the
// source, so nothing is appended after a possible truncation until the seam is checked again.
//
// evidence.go has the rule for moving past an offset without a record. holes.go checks such offsets a
// second time, and reports a checkpoint, so that Finish need not read the history.
//
// Sessions make calls for one partition. A batcher joins the calls for a broker into one request.
// One budget limits all records from their fetch until their acknowledgement.
// That rules out kafkaclient's Fetch, which reads one partition per request, decodes every batch, and
// hides changes of leader.
//
// Package importer handles topics, configs and groups.
package logcopy
