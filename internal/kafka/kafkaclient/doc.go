// Package kafkaclient connects to a Kafka cluster as a client, for the importer and verifycopy.
// It reads client properties, sends requests with limited retries, and compares records.
//
// Properties can be secret, so errors name their keys and never their values.
package kafkaclient
