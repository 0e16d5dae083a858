// Package lostcommits decides whether the catalog's database may have lost acknowledged commits.
//
// A record that depends on later commits stores the whole Server under which it was written.
// Rule.Possible compares that with the current one. The first line that applies decides:
//
//	the session is the same                                   no loss
//	a process has found a loss since (Report)                 possible
//	another database cluster, or a restored base backup       possible
//	a restart: the same system identifier and timeline        no loss
//	failovers were declared Lossless before the change        no loss, unless evidence is open
//	anything else                                             possible
//
// The rule does not cover commits that were visible but never acknowledged. A lossless failover can
// undo those, so code that acts on a read still binds itself to the session. A restored disk snapshot
// looks like a restart, and only the witness or a writer's evidence, such as its Heartbeats, reveals it.
//
// Package catalogfailover changes the declaration.
package lostcommits
