package exportsource

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// recordTopicPrefix makes partitions of the streams whose records the test has numbered itself.
func (s *site) recordTopicPrefix() {
	change := catalog.StateChange{Key: topic.PrefixKey, Value: []byte(topic.DefaultPrefix)}
	sitetest.Must(s.Cat.UpdateState(s.T.Context(), change))(s.T)
}

func (s *site) transact(p *txn.Producer, step func(*txn.Update, *txn.Producer)) {
	s.Must(txn.Change(s.T.Context(), s.Cat, txn.LaneOf(p.ID), func(_ context.Context, u *txn.Update) error {
		step(u, p)
		u.Put(p)
		return nil
	}))
	*p = sitetest.Must(txn.ReadProducers(s.T.Context(), s.Cat, p.ID))(s.T)[p.ID]
}

func (s *site) begin(id string) *txn.Producer {
	p := &txn.Producer{Identity: txn.Identity{ID: id}, Timeout: time.Hour, Topics: []txn.Topic{{}}}
	s.transact(p, (*txn.Update).Begin)
	return p
}

func TestUndecidedRecordsAreExportedOnceTheyCommit(t *testing.T) {
	onBothSources(t, 1, func(s *site) {
		aborted, open := s.begin("aborted"), s.begin("open")
		for _, r := range []topic.Record{
			{Offset: 0, Key: []byte{}, Headers: []topic.Header{{}}},
			{Offset: 1, Transaction: uint64(aborted.Number)},
			{Offset: 2, Transaction: uint64(open.Number), Value: []byte{}},
		} {
			s.add("topics/t/0", r.Row())
		}
		s.writer.Stop()
		s.Reshard(2)
		s.start()
		s.add("topics/t/0", (&topic.Record{Offset: 3}).Row())
		s.add("topics/t/1", (&topic.Record{}).Row())
		s.add("topics/t2/0", (&topic.Record{}).Row())
		s.writer.Stop()
		s.recordTopicPrefix()
		s.transact(aborted, (*txn.Update).Abort)

		var got []string
		j := &job{Query: Query{Topic: "t"}, onRow: func(r *Row) error {
			got = append(got, fmt.Sprint(r.Partition, r.Offset, r.Key != nil, r.Payload != nil, len(r.Headers)))
			return nil
		}}
		s.wantRows(j, 2)
		s.wantRows(j, 0)
		if !slices.Equal(j.result.Undecided, []string{"topics/t/0"}) {
			s.T.Errorf("result: %+v", j.result)
		}
		s.transact(open, func(u *txn.Update, p *txn.Producer) { u.Commit(p) })
		s.wantRows(j, 2)
		if want := []string{"0 0 true false 1", "1 0 false false 0", "0 2 false true 0", "0 3 false false 0"}; !slices.Equal(got, want) {
			s.T.Errorf("got %q, want %q", got, want)
		}
		s.Want(sitetest.ErrOf(s.reader().Read(s.T.Context(), Query{Topic: "typo"}, &Cursor{}, Handler{})), ErrNoTopic)
	})
}
