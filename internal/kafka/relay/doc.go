// Package relay lets Kafka clients reach every shard through any writer.
//
//	client ──Kafka──> entry, port P+1+N ──hop──> owner of shard N
//
// The writer that accepts a connection is its entry. A Router finds the shard's owner, opens the hop
// as an HTTP upgrade, and watches the owner. The owner trusts only the greeting that it fetches from a
// known writer's address. Links then carry Kafka's messages in order. Between zones, they can put large
// messages into shared objects in the bucket, and send pointers in their place.
//
// Each side receives a prefix of what the other sent. An entry never retries or reconnects: after a
// failure or a move, it closes the connection. The owner authenticates the client and answers every
// request, so this package has no part in ordering or fencing, and stores nothing in the catalog.
//
// See docs/internals/relay.md.
package relay
