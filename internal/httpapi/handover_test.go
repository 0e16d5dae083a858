package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// movingCatalog names a former owner of shard 1 for a number of lookups.
type movingCatalog struct {
	catalog.Catalog
	former  string
	lookups atomic.Int64
}

func (m *movingCatalog) Chain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error) {
	row, err := m.Catalog.Chain(ctx, c)
	if c.Shard == 1 && m.lookups.Add(-1) >= 0 {
		row.Address = m.former
	}
	return row, err
}

func TestWriterDoesNotRedirectToItself(t *testing.T) {
	a, b := newPeerPair(t)
	s := a.site
	s.must(a.writer.Close(t.Context()))
	cat := &movingCatalog{Catalog: s.cat, former: a.URL}
	var err error
	a.writer, err = localtier.Open(t.Context(), localtier.Options{
		Dir: t.TempDir(), Catalog: cat, Classes: s.classes, Topology: s.topo, Shards: []segment.Shard{0}, Address: a.URL,
		Config: localtier.Config{MinFreeDisk: -1, WAL: wal.Config{Preallocate: wal.PreallocateOff}},
	})
	s.must(err)
	a.routes.Store(new(handlerOf(setup{
		Writer: a.writer, Reader: s.reader, Catalog: cat, Trimmer: cat, Epoch: 1, Shards: 2, Remote: a.remote, AutoAddress: a.URL,
	})))
	name, stream := nameOnShard("s", 1)
	for _, c := range []struct {
		request, body string
		status        int
	}{
		{"POST " + stream + "/rows", "x", http.StatusMisdirectedRequest},
		{"POST /v1/rows", fmt.Sprintf(`{"stream":%q,"rows":1}`+"\nx", name), http.StatusMisdirectedRequest},
		{"POST /v1/shards/1/consumers/c/ack", `{"seq":1}`, http.StatusMisdirectedRequest},
		{"DELETE " + stream, "", http.StatusMisdirectedRequest},
	} {
		cat.lookups.Store(3)
		a.expect(c.request, c.body, c.status, b.URL, forwardHeader, forwardOff)
	}
	s.must(a.writer.Close(t.Context()))
}

func TestUnfinishedHandoverIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serverOf(setup{AutoAddress: "http://a"}).Broker.As(broker.Caller{})
		p := problemOf(s.Deliver(t.Context(), broker.Delivery{Local: func(*broker.Session) error { return &localtier.NotOwnerError{Owner: "http://a"} }}))
		if p.Status != http.StatusServiceUnavailable || p.Owner != "" {
			t.Errorf("got %+v, want 503 without an owner", p)
		}
	})
}
