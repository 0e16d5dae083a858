// Package httpapi is the HTTP protocol of package broker. A handler parses and limits a request,
// calls a broker session, and encodes the result. Every error is a problem+json with a stable code.
// docs/reference/http.md describes the interface, openapi.yaml specifies it, and decision 0010 has the reasons.
//
//	routes.go, server.go, session.go   routes, scopes and parameters; Deps; the caller
//	limits.go, room.go, linger.go      limits on memory, time and requests in flight
//	problem.go                         errors on the wire
//	append*.go, body.go, rowlines.go   appends and their bodies
//	read*.go, position.go, shards.go   reads
//	follow.go, outlet.go               followers, as NDJSON or server-sent events
//	consumers.go, cursors.go           pulls and acknowledgements
//	streams.go, delete.go              listing, trimming and deleting
//	forward.go                         relaying a request unchanged to a shard's owner
//	remote*.go                         the broker's calls to other writers
//	events.go, storage.go, objects.go  listings from the catalog alone
package httpapi
