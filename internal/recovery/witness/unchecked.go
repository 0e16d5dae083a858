package witness

import "errors"

// ErrUnchecked is part of every error from a bucket that has been unreachable since this process
// started. It is the bucket that the writer's disk last used, so the writer may resume its own
// shards, but nothing is sent to it until it has been checked against the catalog.
var ErrUnchecked = errors.New("the bucket has been unreachable since startup")

// Published returns the newest mark that this process has seen in the bucket.
func (w *Witness) Published() Mark { return w.lastPublished().Mark }

// Expect requires the catalog to include a mark that an earlier process saw in the bucket.
func (w *Witness) Expect(published Mark) { w.remember(object{Mark: published}) }
