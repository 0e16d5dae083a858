package rebuild_test

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

func (s *site) contents() map[string]string {
	all := map[string]string{}
	for _, key := range s.keys("") {
		all[key] = string(s.get(key))
	}
	return all
}

// forReading returns a temporary catalog, and leaves the deployment running.
func (s *site) forReading() catalog.Catalog {
	s.Helper()
	cat, before := memory.New(memory.Options{}), s.contents()
	o := options(s.Classes, cat)
	o.ForReading = true
	if report := must(rebuild.Run(s.ctx, o)); !report.Verified || len(report.OffsetGaps)+len(report.InDoubt) > 0 {
		s.Fatalf("report: %+v", report)
	}
	if !maps.Equal(before, s.contents()) {
		s.Fatal("the bucket changed")
	}
	s.ok(check.Verify(s.ctx, cat, s.Classes))
	s.ok(witness.New(cat, s.Classes).Check(s.ctx))
	return cat
}

// readCommitted returns the transaction of each visible row after a token, and advances the token.
func (s *site) readCommitted(cat catalog.Catalog, after *segment.Token) (numbers []txn.Number) {
	view := must(txn.NewOutcomes(cat).Refresh(s.ctx))
	for r, err := range must(coldload.New(cat, s.Classes, coldload.Config{})).Resume(s.ctx, partition, *after, segment.Pos{}) {
		s.ok(err)
		n := txn.Number(records.TransactionIn(r.Txn))
		if view.Of(n) == txn.Open {
			break
		}
		if view.Of(n) == txn.Committed {
			numbers = append(numbers, n)
		}
		after.Seq = r.Seq
	}
	return numbers
}

func TestReadResumesAfterAnOpenTransactionEnds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ commits, inCut bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		onTxnSite(t, true, func(s *txnSite) {
			s.aborted()
			first := s.committed(1)
			s.cut()
			open := s.begin()
			if c.inCut {
				s.cut()
			}
			plain := topic.Batch{AckAll: true, Records: []topic.Record{{Value: []byte("v")}}}
			must(must(s.open().Topics().Enqueue(s.ctx, partition, "", plain)).Wait(s.ctx))
			s.publish()

			index, token := s.forReading(), segment.Token{Epoch: 1, Term: 1}
			if got := s.readCommitted(index, &token); !slices.Equal(got, []txn.Number{first}) {
				s.Fatalf("%+v: the first read returned %v, want only %d", c, got, first)
			}
			located := must(txn.LocateOpen(s.ctx, index, must(txn.ReadHeads(s.ctx, index))))
			isOpen := func(p txn.Producer) bool { return p.ID == "app" && p.Partitions() == 1 }
			if slices.ContainsFunc(located, isOpen) != c.inCut {
				s.Errorf("%+v: the open transactions are %+v", c, located)
			}
			if end := must(topic.Finder{Catalog: index, Classes: s.Classes, Prefix: topic.DefaultPrefix}.End(s.ctx, partition)); end.Next != 4 {
				s.Errorf("%+v: the partition ends at offset %d, want 4", c, end.Next)
			}

			want := []txn.Number{0}
			if c.commits {
				s.commit(2)
				want = []txn.Number{open, 0}
			} else {
				s.change(func(u *txn.Update) { u.Abort(&s.producer) })
			}
			s.cut()
			for _, cat := range []catalog.Catalog{s.forReading(), s.Catalog} {
				from := token
				if got := s.readCommitted(cat, &from); !slices.Equal(got, want) {
					s.Errorf("%+v: the resumed read returned %v, want %v", c, got, want)
				}
			}
		})
	}
}

func TestTailEndsWhereAForwardReadDoes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		then func(*txnSite)
		rows int
	}{
		"none is open":        {func(*txnSite) {}, 6},
		"in the cut":          {func(s *txnSite) { s.begin(); s.cut() }, 3},
		"begun after the cut": {func(s *txnSite) { s.begin() }, 3},
		"partition added after the cut": {func(s *txnSite) {
			s.change(func(u *txn.Update) { u.Begin(&s.producer) })
			s.cut()
			s.send()
		}, 3},
	} {
		onTxnSite(t, true, func(s *txnSite) {
			for offset := range int64(3) {
				s.committed(offset)
			}
			s.publish()
			s.cut()
			c.then(s)
			for range 3 {
				plain := topic.Batch{AckAll: true, Records: []topic.Record{{Value: []byte("v")}}}
				must(must(s.open().Topics().Enqueue(s.ctx, partition, "", plain)).Wait(s.ctx))
				s.publish()
			}

			index := s.forReading()
			b := must(broker.New(&node.Node{Catalog: index, Direct: index, Classes: s.Classes, Reads: s.Classes}, broker.RoleReader, broker.Options{}))
			s.ok(b.Refresh(s.ctx))
			read := func(r broker.Range) (seqs []segment.Seq) {
				_, rows := b.As(broker.Caller{}).Read(s.ctx, partition, r)
				for row, err := range rows {
					s.ok(err)
					seqs = append(seqs, row.Token().Seq)
				}
				return seqs
			}
			all := read(broker.Range{})
			if len(all) != c.rows {
				s.Fatalf("%s: a forward read returned %v, want %d rows", name, all, c.rows)
			}
			for n := 1; n <= 7; n++ {
				got, want := read(broker.Range{FromEnd: true, Tail: n}), all[max(len(all)-n, 0):]
				if !slices.Equal(got, want) {
					s.Errorf("%s: the last %d rows are %v, want %v", name, n, got, want)
				}
			}
		})
	}
}

func TestCatalogForReadingAcceptsNewerTokens(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		first := s.slot("a")
		old := must(coldload.New(s.forReading(), s.Classes, coldload.Config{}))
		tokens := []segment.Token{first, s.slot("a")}
		for range 2 {
			s.stop()
			s.disk = powercut.New()
			tokens = append(tokens, s.slot("a"))
		}
		for _, token := range tokens {
			for r, err := range old.Resume(s.ctx, "a", token, segment.Pos{}) {
				s.Errorf("after %s: row %d, error %v", token, r.Seq, err)
			}
		}
		first.Seq = tokens[3].Seq
		if err := catalog.CheckToken(must(s.forReading().Terms(s.ctx, firstChain)), first); !errors.Is(err, catalog.ErrForked) {
			s.Errorf("a token from beyond a takeover: %v", err)
		}
	})
}

func TestCatalogForReadingHasTheShardsOfTheDeployment(t *testing.T) {
	t.Parallel()
	type shard struct {
		segment.Chain
		state  catalog.TopologyState
		term   segment.Term
		next   segment.Seq
		closed bool
	}
	onSite(t, func(s *site) {
		shardsOf := func(cat catalog.Catalog) (all []shard) {
			for _, c := range must(cat.Chains(s.ctx)) {
				all = append(all, shard{c.Chain, catalog.EpochIn(must(cat.Topologies(s.ctx)), c.Epoch).State, c.LastTerm, c.NextSeq, c.Closed})
			}
			return all
		}
		write := func() { s.slot("a", "b"); s.stop() }
		beginReshard := func() {
			next := must(s.Catalog.Topologies(s.ctx))[2]
			next.Epoch, next.State = 4, catalog.TopologyOpening
			must(check.EnsureEpoch(s.ctx, s.Catalog, s.Classes, next))
		}
		for i, step := range []func(){write, s.drain, func() { s.reshard(2) }, s.drain, write, func() { s.rebuild() }, write, beginReshard} {
			step()
			if got, want := shardsOf(s.forReading()), shardsOf(s.Catalog); !reflect.DeepEqual(got, want) {
				s.Errorf("after step %d: %#v, want %#v", i, got, want)
			}
		}
	})
}
