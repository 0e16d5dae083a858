// Package importer runs strandline topics import. It is a Kafka client of a source cluster and of
// a Strandline deployment, the target.
//
// It selects topics, copies their configs, ACLs and committed offsets, and decides when a topic may
// open for writing. Package logcopy moves and verifies the records.
//
// It keeps no state between runs, and every write can be repeated. The first write to a topic sets
// importwire.Config, which only Strandline accepts, so swapped arguments cannot change a Kafka cluster.
// A problem with one topic is reported as an Event and stops only that topic.
package importer
