// Package cluster runs a deployment of real processes under load, injects faults, and compares
// every read with one ledger of what was acknowledged.
//
// A Site is the servers and the built command. A scenario adds writers, auditors, readers and
// clients (run.go); each test then injects its own faults, or random ones (chaos.go), and ends
// with the same checks of rows, bucket and logs (finish.go).
//
// The ledger, not the product, decides which rows may be missing: only those acknowledged as
// local whose term was ended by a takeover before they were published. Unless their disk was
// deleted, salvage must return them. A seed repeats the faults but not their timing.
//
// With Kafka clients (kafka.go), each partition has a ledger of offsets instead (kafkaledger.go).
//
// The game day (gameday.go) measures what a Java application sees of each event in gameevents.go, on
// Strandline or Apache Kafka. Its benchmark plays one event at a time, and its soak overlaps them.
package cluster
