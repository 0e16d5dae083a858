// Package assign decides which automatic writer should own which shard. Package localtier
// carries the decisions out.
//
// There is no leader. About once per second each writer updates its Member record, reads a
// View of the catalog, and asks its own Planner what to do. Writers may disagree: a
// compare-and-set on the shard's Claim picks one, and terms and fence slots keep the log safe
// whatever is decided here.
//
// A shard moves in one of three ways:
//
//	handover       the owner publishes everything and names a successor in the claim
//	fast failover  the owner is silent or Stalled, and its claim shows no local acknowledgements
//	slow failover  the owner is silent or static, and its lease has run out
//
// Members probe each other's addresses and publish the failures. A shard goes to a member that the
// others cannot reach only if its rows are on that member's disk, or if nobody else can take it.
//
// Where a minimum acknowledgement is set, members are Quick: silence and a failed probe together
// replace most of the wait. However early a shard is claimed, the taker waits until its Incumbent
// has stopped serving reads.
//
// An Exclusive member takes shards only if it gets them all, and shares none.
//
// A member whose catalog calls are slow announces Slack, which extends both its trust and the others'
// waits. One that is much slower than the others is Lagging, and hands its shards over.
//
// Waits run on the planner's own clock, which stops while its writer cannot reach the catalog
// or the bucket. Neither an outage nor a step of the database clock shortens them.
package assign
