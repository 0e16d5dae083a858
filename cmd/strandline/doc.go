// Command strandline is a shared log tier on object storage. This one binary runs the servers and
// every administrative command. Package internal/cli implements them.
package main
