package topics

import (
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
)

func TestEndIsFoundInTheReplica(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.Write(orders0Stream, localtier.AckShared, 3, 10)
		w.Kill()
		ref := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream, Limit: 1}))(t).Refs[0]
		first := sitetest.Must(objstore.New(memstore.New(memstore.Options{}), objstore.Config{}))(t)
		finder := topic.Finder{Catalog: x.Cat, Classes: objstore.Classes{string(ref.Class): {first, x.Reads}}, Prefix: topic.DefaultPrefix}
		for _, damage := range []string{"missing", "corrupt"} {
			if damage == "corrupt" {
				sitetest.Must(first.PutOnce(t.Context(), ref.Key, make([]byte, 1000), nil))(t)
			}
			if end, err := finder.End(t.Context(), orders0Stream); end.Next != 3 {
				t.Errorf("the first copy is %s: %+v, %v", damage, end, err)
			}
		}
	})
}
