// Package relayobject names the objects that carry Kafka messages between writers in different zones.
//
// A relay object is needed only for the seconds between its upload and its download. Nothing in the
// catalog refers to it, and losing one closes a connection but loses no acknowledged record. The
// auditor deletes it after Life. Everything else that lists the bucket skips it.
package relayobject
