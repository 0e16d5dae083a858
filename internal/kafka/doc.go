// Package kafka serves the Kafka wire protocol. A handler parses a request, calls topics, groups or
// transactions, and encodes the result. No storage rule is in this package.
//
// Each connection has two goroutines. One reads requests and enqueues Produce batches at once. The
// other waits for their results, runs all other requests, and writes the responses in request order.
//
// table.go lists the requests, their versions and their handlers. errors.go maps errors to Kafka's codes.
package kafka
