package undelete

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

func TestErasedRowsDoNotReturn(t *testing.T) {
	s := newSite(t)
	row := func(text string) segment.Row { return segment.Row{Time: 1, Payload: []byte(text)} }
	s.append("log/a", row("ann"), row("bob"), row("ann"), row("eve"))
	s.append("log/b", row("ann"))
	s.createTopic("orders", 1)
	producer := s.kafka()
	for _, value := range []string{"ann", "bob", "ann", "eve", "ann"} {
		s.produce(producer, "orders", 0, value)
	}
	s.snapshot()
	must(s.http.Erase(s.ctx, client.EraseRequest{AllStreams: true, Contains: []string{"ann"}}))
	s.deletePrefix("log/")

	o := s.options("log/a", "copy")
	o.IncludePurged = true
	must(Stream(s.ctx, s.http, o))
	s.wantRows("copy", row("bob"), row("eve"))
	if got := must(Prefix(s.ctx, s.http, s.options("log/", ""))); got.Rows != 2 {
		t.Errorf("%+v", got)
	}
	s.wantRows("log/a", row("bob"), row("eve"))
	if got := must(Topic(s.ctx, s.conn, s.http, s.options("orders", "again"))); got.Partitions[0].Next != 5 {
		t.Errorf("%+v", got)
	}
	s.wantRecords("again", "1 bob", "3 eve")

	must(s.http.Erase(s.ctx, client.EraseRequest{Stream: "log/a", Contains: []string{"bob"}}))
	_, err := Stream(s.ctx, s.http, s.options("log/a", "third"))
	s.wantError(err, ErrErased, "new positions")

	head := must(s.node.Direct.GetState(s.ctx, erasure.HeadKey))
	dropped := must(json.Marshal(erasure.Head{Serial: 2, Dropped: time.Now()}))
	must(s.node.Direct.UpdateState(s.ctx, catalog.StateChange{Key: head.Key, Value: dropped, Expect: head.Version}))
	_, err = Topic(s.ctx, s.conn, s.http, s.options("orders", "third"))
	s.wantError(err, ErrErased, "remembers")
}

func TestOlderValueOfAnErasedKeyDoesNotReturn(t *testing.T) {
	s := newSite(t)
	must(s.admin.CreateTopic(s.ctx, 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "prices"))
	producer := s.kafka()
	overwrite := func(value string) {
		check(producer.ProduceSync(s.ctx, &kgo.Record{Topic: "prices", Key: []byte("k"), Value: []byte(value)}).FirstErr())
	}
	overwrite("old")
	overwrite("ann")
	s.produce(producer, "prices", 0, "bob")
	s.snapshot()
	overwrite("new") // it spares the old value, but the snapshot lacks it
	if got := must(s.http.Erase(s.ctx, client.EraseRequest{Topic: "prices", Contains: []string{"ann"}})); got.Rows != 1 || got.Superseded != 0 {
		t.Fatalf("%+v", got)
	}
	must(Topic(s.ctx, s.conn, s.http, s.options("prices", "copy")))
	s.wantRecords("copy", "2 bob")
}

func TestRowErasedFromARenamedCopyDoesNotReturn(t *testing.T) {
	s := newSite(t)
	s.append("log", segment.Row{Time: 1, Payload: []byte("ann")}, segment.Row{Time: 1, Payload: []byte("bob")})
	s.snapshot()
	must(s.http.Delete(s.ctx, "log"))
	must(Stream(s.ctx, s.http, s.options("log", "copy")))
	must(s.http.Erase(s.ctx, client.EraseRequest{AllStreams: true, Contains: []string{"ann"}}))
	_, err := Stream(s.ctx, s.http, s.options("log", ""))
	s.wantError(err, ErrErased, "--include-purged")
}

func TestErasuresDoNotApplyToAnotherDeployment(t *testing.T) {
	s := newSite(t)
	rows := []segment.Row{{Time: 1, Payload: []byte("ann")}, {Time: 1, Payload: []byte("bob")}}
	s.append("log", rows...)
	s.snapshot()
	other := startSite(t)
	other.append("log", segment.Row{Time: 1, Payload: []byte("eve")})
	must(other.http.Erase(s.ctx, client.EraseRequest{Stream: "log", Contains: []string{"eve"}}))
	o := s.options("log", "copy")
	_, err := Stream(s.ctx, other.http, o)
	s.wantError(err, ErrErased, "another deployment")
	o.IncludePurged = true
	must(Stream(s.ctx, other.http, o))
	other.wantRows("copy", rows...)
}
