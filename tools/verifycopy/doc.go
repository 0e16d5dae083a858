// Verifycopy verifies a copy made by MirrorMaker 2, and prepares the switch of the clients. See
// docs/guides/coming-from-kafka.md. It is a module of its own, so that Strandline needs no Kafka client.
//
// The tests here compare partitions in memory. TestComingFromKafka in tools/kafkaclients runs the
// command against Apache Kafka, MirrorMaker and Strandline.
package main
