// Package feed lets the followers of a stream or a shard share their reads.
//
// Followers read no source themselves. A load is one following [chainread.Read], which encodes its rows into pages:
//
//	bucket, mirror, disk or owner ── chainread.Read ── load ── pages ─┬─ follower ── Sink
//	                                                                  └─ follower ── Sink
//
// A follower takes its next page from the oldest load that has its position, and starts a load if none has. So
// followers that catch up end at the same load, and the loads that they leave stop. A follower holds one page
// at a time and no lock, so a slow one delays no other.
//
// The read decides where rows come from and which are hidden. A follower checks only what sharing can break:
// that another follower's load continues its own history, and that no row of a page was deleted while the page waited.
package feed
