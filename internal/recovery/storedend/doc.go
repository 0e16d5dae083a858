// Package storedend confirms that the catalog has every acknowledged slot of a chain.
//
// An owner that has lost the catalog acknowledges slots that only the bucket has. In the catalog it looks like an
// idle owner, so a finite read that it does not serve checks the bucket for such slots, and waits for their absorb.
package storedend
