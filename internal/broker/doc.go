// Package broker holds the rules for serving rows: append, read, follow, cursors, consumers, trim,

// delete, flush, routing to a shard's owner, authorisation, readiness and health. HTTP, OTLP, the
// embedded library, the command line and the simulator all call it, so they agree about rows that are
// acknowledged but not yet published.
//
// A process has one [Broker]. Each request takes a [Session] from it, which pins the caller and the
// current epoch. Operations are methods of the session, and check the caller's scope and limits
// themselves; see [Kind].
//
// Packages topics and groups are built on the broker. They check rights through a session, and then
// use a [Log], a [StreamView], [Broker.State] or [Broker.Parts], which check none. Protocols must
// not use those.
//
// The package knows no wire protocol. It reaches other writers through a [Remote], and passes a
// follower's rows to a [Sink].
package broker
