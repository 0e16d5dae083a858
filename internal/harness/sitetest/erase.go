package sitetest

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// Erase adds published rows of the newest epoch to the mask, and waits as an erasure does. It
// leaves no receipt.
func (x *Site) Erase(stream string, seqs ...segment.Seq) {
	x.T.Helper()
	var b erasure.SeqsBuilder
	for _, seq := range slices.Sorted(slices.Values(seqs)) {
		b.Add(seq)
	}
	top, cat := x.Newest(), x.Node(nil).Catalog
	chain := segment.Chain{Epoch: top.Epoch, Shard: segment.ShardOf(stream, top.Shards)}
	p := Must(erasure.Prepare(x.T.Context(), cat, []erasure.Entry{{Chain: chain, Stream: erasure.TagOf(stream), Seqs: b.Seqs()}}))(x.T)
	x.Must(journal.BatchResumable(x.T.Context(), func(ctx context.Context) error {
		return ErrOf(cat.UpdateState(ctx, p.Changes...))
	}))
	time.Sleep(erasure.Wait)
}

// IsErasureCheck reports whether a catalog call is a reader's periodic check for erasures.
func IsErasureCheck(v verbs.Verb) bool { return v.Name == "GetState" && v.About[0] == erasure.HeadKey }
