// Package records has the encodings of Kafka records: the wire format inside a batch, its codecs,
// and the attributes that a row stores. The listener validates a batch, and package segment later
// expands it, with the same code. docs/internals/formats.md has the layouts.
package records
