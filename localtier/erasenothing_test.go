package localtier_test

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func init() { localtier.EraseNothing = eraseNothing }

func eraseNothing(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, stream string) error {
	searcher := erasesearch.New(cat, classes, erasure.NewCache(cat))
	found, err := searcher.Find(ctx, erasesearch.Search{Stream: stream, NewMatch: func() erasesearch.Match {
		return func(*segment.Row, bool) erasesearch.Verdict { return erasesearch.Verdict{} }
	}})
	if err != nil {
		return err
	}
	commit := erasesearch.Commit{Request: erasure.Receipt{ID: "test", Kind: erasure.KindErase}, Committed: func(context.Context) {}}
	return searcher.Commit(ctx, found, &commit)
}
