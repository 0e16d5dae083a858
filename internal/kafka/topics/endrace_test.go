package topics

import (
	"context"
	"testing"

	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
)

func TestRowsExpireWhileTheEndIsSought(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.Write("other", localtier.AckShared, 5, 10)
		w.Write(orders0Stream, localtier.AckShared, 3, 10)
		w.Kill()
		last := sitetest.Must(x.Cat.Stream(t.Context(), orders0Stream))(t).Last
		cat := verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "GetState" {
				sitetest.Must(x.Cat.TrimStream(ctx, orders0Stream, last.Next()))(t)
			}
			return do(ctx)
		})
		end, err := topic.Finder{Catalog: cat, Classes: x.Classes, Prefix: topic.DefaultPrefix}.End(t.Context(), orders0Stream)
		if err != nil || end.Next <= 3 || !end.OnlyGaps(3, end.Next) {
			t.Errorf("a consumer at offset 3 cannot reach the end %+v: %v", end, err)
		}
	})
}
