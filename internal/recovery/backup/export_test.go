package backup

// RestoreIntoBuckets is RestoreInto with buckets that a test has opened.
var RestoreIntoBuckets = (*Destination).restoreIntoBuckets
