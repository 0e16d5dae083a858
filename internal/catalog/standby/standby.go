package standby

// Advice is what an operator does about a missing standby.
const Advice = "start or replace the standby, and do not cancel the sessions that wait in SyncRep (see docs/recovery.md)"
