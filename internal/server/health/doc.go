// Package health describes a deployment and decides whether it needs attention.

// [Read] takes a [Status] from the catalog. The broker adds what the writers and its own process
// know, and returns a [Report] with the verdict. The JSON forms of these types are released.
//
// [ReadUsage] and [ReadBucketUsage] sum what is stored, from the catalog alone. A [WorkReporter] runs
// alongside each auditor, and stores its recent work and the sizes that the catalog would lack.
// A [Schedule] gives the dates by which deleted rows leave the bucket.
package health
