// Verifycopy verifies a copy made by MirrorMaker 2, and prepares the switch of the clients. See
// docs/guides/mirrormaker.md. It reaches the clusters through internal/kafka/kafkaclient.
//
// The tests here compare partitions in memory. TestComingFromKafka in tools/kafkaclients runs the
// command against Apache Kafka, MirrorMaker and Strandline.
package main
