// Package rowline parses the usual NDJSON line of a server's response, for clients and for other servers.
// It leaves every other line, and every error, to encoding/json, which is several times slower.
package rowline
