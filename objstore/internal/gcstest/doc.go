// Package gcstest is an in-memory bucket that responds as Google's documentation describes. It has
// what fake-gcs-server lacks: conditions on compose and on downloads, distinct errors for a missing
// bucket and object, and the limit on writes to one name. It was never compared with the real service.
package gcstest
