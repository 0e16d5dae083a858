package chainread_test

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestSkipDeletedContinuesAfterRowsThatAreGone(t *testing.T) {
	first := chainread.Range{From: segment.Pos{Epoch: 1, Seq: 1}, Published: true}
	ofStream, ofChain := chainread.Query{Stream: stream, Range: first}, chainread.Query{Chain: segment.Chain{Epoch: 1}, Range: first}
	expire := func(d *deployment) { d.publish("x x"); d.expirePublished(); d.publish("a b") }
	for name, c := range map[string]struct {
		query   chainread.Query
		write   func(d *deployment)
		refusal error // without SkipDeleted
		want    string
	}{
		"trimmed stream": {ofStream, func(d *deployment) { d.trimThrough(d.publish("x x")); d.publish("a") }, coldload.ErrTrimmed, "a"},
		"deleted stream": {ofStream, func(d *deployment) { d.publish("x"); d.delete() }, coldload.ErrDeleted, ""},
		"unknown stream": {ofStream, func(*deployment) {}, chainread.ErrNoStream, ""},
		"expired stream": {ofStream, expire, coldload.ErrTrimmed, "a b"},
		"expired chain":  {ofChain, expire, coldload.ErrTrimmed, "a b"},
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				c.write(deploy(x, localtier.AckLocal))
				n := x.Node(nil)
				bucket := sitetest.Must(coldload.New(n.Catalog, n.Reads, coldload.Config{}))(t)
				view := &chainread.View{Reader: &chainread.Reader{Catalog: n.Catalog, Bucket: bucket}}
				var payloads []string
				keep := func(row *chainread.Row) bool {
					payloads = append(payloads, string(row.Payload))
					return true
				}
				c.query.Raw = true
				x.Want(view.NewRead(c.query).Run(t.Context(), keep), c.refusal)
				c.query.SkipDeleted = true
				x.Must(view.NewRead(c.query).Run(t.Context(), keep))
				if got := strings.Join(payloads, " "); got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
