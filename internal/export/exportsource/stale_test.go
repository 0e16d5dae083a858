package exportsource

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

func (s *site) wantStale(j *job, rows int, want string) {
	s.T.Helper()
	j.stale = nil
	s.wantRows(j, rows)
	var got []string
	for _, stale := range j.stale {
		got = append(got, fmt.Sprintf("%s %s", stale.Cause, stale.Certainty))
	}
	if strings.Join(got, ", ") != want {
		s.T.Errorf("the run reported %q, want %q", got, want)
	}
}

func (s *site) storeTopic(fields string) {
	record := []byte(`{"partitions":1,` + fields + `}`)
	for _, key := range []string{topic.TopicKeys + "t", topic.ChangedKey, statetable.RebuildTopics} {
		change := catalog.StateChange{Key: key, Value: record, Expect: catalog.AnyVersion}
		sitetest.Must(s.Cat.UpdateState(s.T.Context(), change))(s.T)
	}
}

// recordCut saves the outcomes that a rebuild returns to.
func (s *site) recordCut() {
	used := catalog.StateChange{Key: statetable.RebuildTransactions, Value: []byte("true")}
	sitetest.Must(s.Cat.UpdateState(s.T.Context(), used))(s.T)
	s.Must(journal.New(s.Cat, s.Classes).WriteCheckpoint(s.T.Context()))
}

func TestEveryPartReportsAReplacedTopic(t *testing.T) {
	onBothSources(t, 1, func(s *site) {
		s.recordTopicPrefix()
		s.storeTopic(`"id":"1"`)
		parts := s.parts(Query{Topic: "t"}, 2)
		s.wantStale(parts[0], 0, "")
		s.storeTopic(`"id":"1","deleting":true`)
		s.wantStale(parts[0], 0, "topic-deleted certain")
		s.wantStale(parts[0], 0, "topic-deleted certain")
		s.storeTopic(`"id":"2"`)
		for _, j := range parts {
			s.wantStale(j, 0, "topic-recreated certain")
			s.wantStale(j, 0, "")
		}
		fromNewerCopy := []byte(`{"topic_id":"3","chains":[{"epoch":1,"next":9,"listed":9}]}`)
		s.wantStale(&job{Query: Query{Topic: "t"}, saved: fromNewerCopy}, 0, "")
	})
}

func TestLateRunMayMissTombstones(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.recordTopicPrefix()
		s.storeTopic(`"id":"1","configs":{"cleanup.policy":"compact","delete.retention.ms":"20000"}`)
		j := &job{Query: Query{Topic: "t"}}
		produce := func() {
			s.add("topics/t/0", segment.Row{Txn: (&topic.Record{Key: []byte(time.Now().String()), Value: []byte("v")}).Explicit()})
			s.flush()
		}
		s.wantStale(j, 0, "")
		produce()
		s.Audit()
		s.wantStale(j, 1, "") // the files had no key yet
		produce()
		time.Sleep(30 * time.Second)
		s.wantStale(j, 1, "") // nothing was rewritten
		produce()
		s.Audit()
		s.wantStale(j, 1, "tombstones-missed possible")
		s.Audit()
		s.wantStale(j, 0, "")
	})
}

func TestAnOldSnapshotCatchesUpOnlyToItsMoment(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.recordTopicPrefix()
		s.storeTopic(`"id":"1","configs":{"cleanup.policy":"compact","delete.retention.ms":"20000"}`)
		s.add("topics/t/0", segment.Row{Txn: (&topic.Record{Key: []byte("k"), Value: []byte("v")}).Explicit()})
		s.flush()
		s.recordCut()
		j := &job{Query: Query{Topic: "t"}, indexed: true, indexAge: time.Minute}
		s.wantStale(j, 1, "")
		var saved Cursor
		s.Must(json.Unmarshal(j.saved, &saved))
		if saved.CaughtUp.IsZero() || time.Since(saved.CaughtUp) < j.indexAge {
			s.T.Errorf("at %v, the export has caught up to %v", time.Now(), saved.CaughtUp)
		}
	})
}

func TestRebuildThatUndoesExportedTransactions(t *testing.T) {
	onBothSources(t, 1, func(s *site) {
		committed, open := s.begin("committed"), s.begin("open")
		s.add("topics/t/0", (&topic.Record{Transaction: uint64(committed.Number)}).Row())
		s.add("topics/u/0", (&topic.Record{Transaction: uint64(open.Number)}).Row())
		s.publish("plain")
		s.writer.Stop()
		s.recordTopicPrefix()
		s.recordCut()
		s.transact(committed, func(u *txn.Update, p *txn.Producer) { u.Commit(p) })
		undone, waiting, plain := &job{Query: Query{Topic: "t"}}, &job{Query: Query{Topic: "u"}}, &job{Query: Query{Prefix: "plain"}}
		s.wantStale(undone, 1, "")
		s.wantStale(waiting, 0, "")
		s.wantStale(plain, 1, "")
		s.wantStale(&job{Query: undone.Query, saved: undone.saved, indexed: true}, 0, "")
		s.Rebuild(false)
		s.wantStale(undone, 0, "transactions-undone certain")
		for _, j := range []*job{undone, waiting, plain} {
			s.wantStale(j, 0, "")
		}
	})
}

func TestRebuildThatKeepsExportedTransactions(t *testing.T) {
	onSite(t, 1, func(s *site) {
		for i := range int64(recentTransactions + 2) {
			p := s.begin("p")
			s.add("topics/t/0", (&topic.Record{Offset: i, Transaction: uint64(p.Number)}).Row())
			s.transact(p, func(u *txn.Update, p *txn.Producer) { u.Commit(p) })
		}
		s.writer.Stop()
		s.recordTopicPrefix()
		s.recordCut()
		j := &job{Query: Query{Topic: "t"}}
		s.wantStale(j, recentTransactions+2, "")
		s.Rebuild(false)
		s.wantStale(j, 0, "")
	})
}

func TestOlderTransactionIsPossiblyUndoneOnce(t *testing.T) {
	var l laneCursor
	for i := range txn.Number(2 * recentTransactions) {
		l.add((i + 1) * txn.Lanes)
	}
	var view txn.View
	view.Ranges[0] = []txn.Range{{First: 2 * txn.Lanes, Last: 2 * txn.Lanes, Void: true}}
	for _, want := range []bool{true, false} {
		view.Lanes[0].Jumped += 1 << 20
		view.Lanes[0].Next = view.Lanes[0].Jumped
		if undone, possible := l.check(&view, 0); undone != 0 || possible != want {
			t.Errorf("got %d and %t, want 0 and %t", undone, possible, want)
		}
	}
}
