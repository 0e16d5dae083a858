// Package importwire defines what strandline topics import adds to Kafka's protocol: a topic config
// that holds the state of an import, and a tagged field that gives produced records their offsets.
//
// It only encodes and parses. The rules are in internal/kafka/topics.
package importwire
