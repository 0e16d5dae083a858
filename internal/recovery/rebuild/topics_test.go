package rebuild_test

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

const partition = "topics/t/0"

func (s *site) createTopic() {
	must(topic.RecordPrefix(s.ctx, s.Catalog, ""))
	must(s.Catalog.UpdateState(s.ctx, catalog.StateChange{Key: topic.TopicKeys + "t", Value: []byte("{}")}))
	s.ok(journal.New(s.Direct, s.Classes).Checkpoint(s.ctx))
}

func (s *site) producesAt(stream string, want int64) {
	s.Helper()
	pending := must(s.open().Topics().Enqueue(s.ctx, stream, "", topic.Batch{AckAll: true, Records: []topic.Record{{Value: []byte("v")}}}))
	if got, err := pending.Wait(s.ctx); err != nil || got != want {
		s.Fatalf("%s: got offset %d, %v; want %d", stream, got, err, want)
	}
}

func TestOffsetsContinueAfterARebuild(t *testing.T) {
	t.Parallel()
	for _, deleted := range []bool{false, true} {
		onSite(t, func(s *site) {
			s.createTopic()
			s.slot("a", "b")
			s.producesAt(partition, 0)
			s.producesAt(partition, 1)
			if s.stop(); deleted {
				s.remove(partition)
				s.drain()
			}
			s.rebuild()
			s.producesAt(partition, 2)
		})
	}
}

func TestRebuildSkipsTheOffsetsOfLostMirroredRows(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		onSite(t, func(s *site) {
			s.createTopic()
			s.enableMirror()
			s.producesAt(partition, 0)
			next := int64(1)
			if lost {
				for _, dry := range []bool{true, false} {
					report := s.rebuild(func(o *rebuild.Options) { o.DryRun = dry })
					if len(report.OffsetGaps) != 1 || !hasNote(report, "topics: t") || !hasNote(report, "Spark") {
						s.Errorf("the report does not name the gap: %+v", report)
					}
				}
				next = topic.LossGap
			} else {
				s.rebuild(s.withPrevious)
			}
			s.abandon()
			s.producesAt(partition, next)
			s.producesAt("topics/newer/0", 0)
		})
	}
}

func (s *site) nextOffset() int64 { return must(s.open().Topics().End(s.ctx, partition)).Next }

func TestRebuildDoesNotReuseExpiredOffsets(t *testing.T) {
	t.Parallel()
	for _, recorded := range []bool{true, false} {
		onSite(t, func(s *site) {
			s.createTopic()
			s.producesAt(partition, 0)
			s.stop()
			must(s.Catalog.SetRetention(s.ctx, 1, catalog.Retention{Mode: catalog.RetentionInterest, Rows: 1, SegmentBytes: 1}))
			s.ok(journal.New(s.Direct, s.Classes).Checkpoint(s.ctx)) // with the saved end 1
			old := s.keys(segment.JournalPrefix)
			s.producesAt(partition, 1)
			s.producesAt(partition, 2)
			s.slot("busy")
			s.slot("busy")
			must(s.open().Retain(s.ctx)) // before compaction, so that no object names the partition
			if s.drain(); !recorded {
				s.delete(slices.DeleteFunc(s.keys(segment.JournalPrefix), func(key string) bool { return slices.Contains(old, key) })...)
			}
			s.rebuild()
			if next := s.nextOffset(); next < 3 || recorded != (next < topic.LossGap) {
				s.Errorf("the expiry is in the journal: %v; the next offset is %d", recorded, next)
			}
		})
	}
}

func TestRebuildKeepsOffsetsDenseAfterADelete(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.createTopic()
		s.slot("a", "b")
		s.producesAt(partition, 0)
		s.stop()
		s.remove(partition)
		s.rebuild()
		s.producesAt(partition, 1)
	})
}

func TestLossInAnotherStreamLeavesOffsetsDense(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.createTopic()
		s.slot("big")
		s.producesAt(partition, 0)
		s.drain()
		s.delete(s.keys(segment.StreamPrefix("big"))...)
		if !s.rebuild().Incomplete() {
			s.Fatal("nothing was lost")
		}
		s.producesAt(partition, 1)
	})
}

func TestRebuildDoesNotReuseTheOffsetsOfLostSlots(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.createTopic()
		s.slot("a")
		s.producesAt(partition, 0)
		lost := must(s.Catalog.Chain(s.ctx, firstChain)).AbsorbedEnd - 1
		s.slot("a")
		s.stop()
		s.loseSlot(firstChain, lost)
		s.rebuild(func(o *rebuild.Options) { o.IgnorePossibleLoss = true })
		s.producesAt(partition, topic.LossGap)
	})
}

// forgetCounter counts the calls that make older releases refuse a catalog.
type forgetCounter struct {
	*memory.Catalog
	calls int
}

func (c *forgetCounter) ForgetStreams(ctx context.Context, b catalog.ForgetBatch) (int, error) {
	c.calls++
	return c.Catalog.ForgetStreams(ctx, b)
}

func TestTopicsExcludeOlderReleasesAfterARebuild(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		// A new deployment's format level would exclude them anyway.
		for _, key := range []string{statetable.RebuildAfter03, statetable.RebuildAfter04, statetable.RebuildAfter05, statetable.RebuildAfter06, statetable.RebuildAfter07} {
			must(s.Catalog.UpdateState(s.ctx, catalog.StateChange{Key: key, Delete: true, Expect: catalog.AnyVersion}))
		}
		s.createTopic()
		keys := s.keys(segment.JournalPrefix)
		if r := must(journal.Decode(s.get(keys[len(keys)-1]))); r.Version == 1 {
			s.Error("an older release would rebuild from this checkpoint")
		}
		cat := &forgetCounter{Catalog: memory.New(memory.Options{})}
		must(rebuild.Run(s.ctx, options(s.Classes, cat)))
		if cat.calls == 0 {
			s.Error("an older release would open the new catalog")
		}
		if s.use(cat); s.open().Topics().Prefix().Get() != topic.DefaultPrefix {
			s.Error("a writer does not know the prefix")
		}
	})
}

func TestRebuildMovesCommitsPastDeletedRecords(t *testing.T) {
	t.Parallel()
	type record struct {
		TopicID    string                           `json:"topic_id"`
		Partitions map[int32]groups.CommittedOffset `json:"partitions"`
	}
	for deleted := range int64(4) {
		onSite(t, func(s *site) {
			const key = topic.CommitKeys + "67/t"
			value := must(json.Marshal(record{"id", map[int32]groups.CommittedOffset{0: {Offset: 1, Metadata: []byte("m")}}}))
			must(s.Catalog.UpdateState(s.ctx, catalog.StateChange{Key: key, Value: value}))
			s.createTopic()
			for offset := range int64(3) {
				s.producesAt(partition, offset)
			}
			s.stop()
			must(s.Catalog.TrimStream(s.ctx, partition, segment.Pos{Epoch: 1, Seq: segment.Seq(deleted + 1)}))
			s.rebuild()
			var got record
			s.ok(json.Unmarshal(must(s.Catalog.GetState(s.ctx, key)).Value, &got))
			if p := got.Partitions[0]; p.Offset != max(deleted, 1) || string(p.Metadata) != "m" || got.TopicID != "id" {
				s.Errorf("%d deleted records: %+v", deleted, got)
			}
		})
	}
}

func TestGroupOffsetsAreSavedAfterTheCatalogsClockWentBack(t *testing.T) {
	t.Parallel()
	for _, untilSaved := range []time.Duration{0, 2 * time.Hour} {
		onSite(t, func(s *site) {
			s.createTopic()
			var behind time.Duration
			db := memory.New(memory.Options{Clock: func() time.Time { return time.Now().Add(-behind) }})
			db.Restore(s.Direct.(*memory.Catalog).Snapshot())
			s.use(db)
			j := journal.New(db, s.Classes)
			s.ok(j.Maintain(s.ctx))

			behind = time.Hour
			commit := topic.Commits{TopicID: "id", Partitions: map[int32]topic.CommittedOffset{0: {Offset: 7}}}.Put(topic.CommitKey("g", "t"))
			must(db.UpdateState(s.ctx, commit))
			time.Sleep(untilSaved)
			s.ok(j.Maintain(s.ctx))
			s.rebuild()
			if got, err := s.Catalog.GetState(s.ctx, commit.Key); !slices.Equal(got.Value, commit.Value) {
				s.Errorf("saved after %s: got %s, %v; want %s", untilSaved, got.Value, err, commit.Value)
			}
		})
	}
}
