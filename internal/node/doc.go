// Package node is the runtime shared by the command line, the root package and the simulator.
//
// Open connects to a deployment's catalog and buckets and checks that they belong together.
// On the resulting Node, Bootstrap creates the first epoch, Epochs keeps a writer on the open
// epoch, Reshard changes the topology, and NewAuditor wires the background jobs.
//
// The package has no flags, listeners or output. The simulator builds a Node from its own
// catalog, buckets, clock and IDs, and passes its file system in localtier.Config.
package node
