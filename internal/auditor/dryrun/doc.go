// Package dryrun finds out what an auditor would do by running it in a sandbox.
//
//	the real jobs ──> a temporary SQLite catalog, filled from one read-only snapshot
//	              └─> an overlay of each bucket, which reads through and keeps its changes
//
// No job knows that it runs in a sandbox, so the plan covers every job, and what each makes due for
// the others. The package decides nothing: it only counts the trims and deletes that it sees.
//
// It does not predict what other processes will do, or whether the bucket would permit a write.
package dryrun
