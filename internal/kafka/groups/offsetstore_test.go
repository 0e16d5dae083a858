package groups

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// meteredState counts the bytes of offsets and topics that are written and read.
type meteredState struct {
	catalog.Catalog
	written, read atomic.Int64
}

func (m *meteredState) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	for _, c := range changes {
		if strings.HasPrefix(c.Key, topic.CommitKeys) {
			m.written.Add(int64(len(c.Value)))
		}
	}
	return m.Catalog.UpdateState(ctx, changes...)
}

func (m *meteredState) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	found, err := m.Catalog.GetStates(ctx, keys)
	for _, r := range found {
		m.read.Add(int64(len(r.Value)))
	}
	return found, err
}

func startMetered(x *sitetest.Site) (realWriter, *meteredState) {
	m := &meteredState{Catalog: x.Cat}
	x.Cat = m
	return startWriter(x), m
}

// createCommitted creates a topic, and commits the offset 5 in all its partitions.
func (w realWriter) createCommitted(x *sitetest.Site, name string, n int32) {
	sitetest.Must(w.topics.For(w.caller).CreateTopic(x.T.Context(), topics.NewTopic{Name: name, Partitions: n}))(x.T)
	c := outsider
	for i := range n {
		c.Offsets = append(c.Offsets, PartitionOffset{topics.Partition{Topic: name, Index: i}, CommittedOffset{Offset: 5}})
	}
	x.Must(errors.Join(sitetest.Must(w.CommitOffsets(x.T.Context(), "g", c))(x.T)...))
}

func TestCommitCostsWhatChanged(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, m := startMetered(x)
		var costs [][3]int64
		for _, n := range []int32{1010, 101} {
			name := fmt.Sprint("t", n)
			w.createCommitted(x, name, n)
			synctest.Wait()
			m.written.Store(0)
			m.read.Store(0)
			c := outsider
			c.Offsets = []PartitionOffset{{topics.Partition{Topic: name, Index: 40}, CommittedOffset{Offset: 6}}}
			for i := range n / 20 {
				c.Offsets = append(c.Offsets, PartitionOffset{Partition: topics.Partition{Topic: fmt.Sprint("missing", i)}})
			}
			x.Must(sitetest.Must(w.CommitOffsets(x.Counted(), "g", c))(t)[0])
			costs = append(costs, [3]int64{m.written.Load(), m.read.Load() - int64(len(name)), x.Queries.Swap(0)}) // the topic's record has n
		}
		if costs[0] != costs[1] {
			t.Errorf("bytes written, bytes read and queries: %v", costs)
		}
	})
}

func TestPagesOverrideTheMainRecord(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		ctx := t.Context()
		w := startWriter(x)
		wantRecords := func(want int) {
			t.Helper()
			if got := len(sitetest.Must(catalog.AllState(ctx, x.Cat, topic.CommitKeys))(t)); got != want {
				t.Fatalf("%d records, want %d", got, want)
			}
		}
		w.createCommitted(x, "t-ordinary", topic.CommitPage)
		// Older releases kept all offsets of a wide topic in the main record.
		sitetest.Must(w.topics.For(w.caller).CreateTopic(ctx, topics.NewTopic{Name: "t", Partitions: 100}))(t)
		wide := sitetest.Must(w.topics.DefinitionsOf(ctx, []string{"t"}))(t)["t"]
		unpaged := topic.Commits{TopicID: wide.ID, Partitions: map[int32]CommittedOffset{}}
		for i := range int32(100) {
			unpaged.Partitions[i] = CommittedOffset{Offset: 5}
		}
		sitetest.Must(x.Cat.UpdateState(ctx, unpaged.Put(topic.CommitKey("g", "t"))))(t)
		x.Must(journal.New(x.Cat, x.Classes).WriteCheckpoint(ctx))
		wantRecords(2)
		x.Must(w.commit(outsider, "t", 3))
		wantRecords(3)
		w.Kill()
		x.Rebuild(false)
		w = startWriter(x)
		w.wantOffset("t", 3)
		if all := sitetest.Must(w.AllOffsets(ctx, "g"))(t); len(all) != 100+topic.CommitPage || all[0].Offset != 3 || all[1].Offset != 5 {
			t.Errorf("%d offsets, from %v", len(all), all[:2])
		}
		first, next, err := w.GroupLags(ctx, LagQuery{Limit: 1})
		x.Must(err)
		second, _, err := w.GroupLags(ctx, LagQuery{After: next})
		if x.Must(err); first[0].Partitions[0].Offset != 3 || len(second) != 1 || second[0].Topic != "t-ordinary" {
			t.Errorf("lags of %v, and then of %d topics", first[0].Partitions[0], len(second))
		}
		sitetest.Must(w.DeleteOffsets(ctx, "g", []topics.Partition{{Topic: "t"}}))(t)
		w.wantOffset("t", -1)
		x.Must(errors.Join(w.commit(outsider, "t", 4), w.commit(outsider, "t-ordinary", 6)))
		wantRecords(3)
		x.Must(w.topics.For(w.caller).DeleteTopic(ctx, "t-ordinary"))
		wantRecords(2)
		x.Must(w.DeleteGroup(ctx, "g"))
		wantRecords(0)
	})
}

func TestDeletingATopicCostsNothingForUnrelatedGroups(t *testing.T) {
	queries := func(groups int) (n int64) {
		sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
			w := startWriter(x)
			w.createCommitted(x, "doomed", 4)
			for i := range groups {
				commits := topic.Commits{TopicID: "other", Partitions: map[int32]CommittedOffset{0: {Offset: 1}}}
				sitetest.Must(x.Cat.UpdateState(t.Context(), commits.Put(topic.CommitKey(fmt.Sprint(i), "doomed2"))))(t)
			}
			before := x.Queries.Load()
			x.Must(w.topics.For(w.caller).DeleteTopic(x.Counted(), "doomed"))
			n = x.Queries.Load() - before
			if left := sitetest.Must(catalog.AllState(t.Context(), x.Cat, topic.CommitKeys))(t); len(left) != groups {
				t.Errorf("%d records of offsets are left, want %d", len(left), groups)
			}
		})
		return n
	}
	if alone, crowded := queries(0), queries(1000); alone != crowded {
		t.Errorf("%d queries without other groups, but %d with 1,000", alone, crowded)
	}
}
