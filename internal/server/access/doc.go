// Package access decides who may do what: bearer tokens with scopes, for HTTP and gRPC.
//
//	token file --parse--> set --decide--> granted | refused (unauthenticated, forbidden)
//	     ^                 ^
//	  filewatch ---------- replaced by the valid lines of the new file
//
//	token.go   what a token looks like, and its hash
//	file.go    the file of hashes, read whole or refused with line numbers
//	limits.go  stream and cursor prefixes, and expiry
//	quota.go   a token's append rate and reads in flight, on one server
//	account.go what one caller uses of a server; accounts.go has all of them
//	tokens.go  the set in force, its reload; which token a request bears
//	guard.go   HTTP: 401, 403, and the end of long answers when their token is revoked
//	hosts.go   the Host headers that a server without authentication accepts
//	grpc.go    the decision for a gRPC call, which package otlp enforces
//	refusal.go what is answered and logged, without a secret in it
//	source.go  the other side: the token that this process presents
//
// Contract. A token lists its scopes, and only read implies another, view: admin alone reads no row.
// Only hashes are in the file (decision 0011 says why a plain SHA-256 is right for random
// tokens). A presented token is compared with every hash there is, in constant time. An invalid
// line grants nothing, and is logged until it is fixed. Only a file that cannot be read leaves
// the previous tokens valid. A token that is gone from the file, or lost the scope, ends the answers
// that it still has running, within filewatch.Every and a second.
//
// The broker enforces a token's stream and cursor prefixes. This package keeps no session, and
// it takes no token from a URL, where proxies and browsers would write it down.
package access
