// Package retries distinguishes deferred background tasks from failed ones, and ends their backoff.
// A marker keeps only the text of its last error, so the auditor, the catalogs and status share
// the prefixes that are defined here.
package retries
