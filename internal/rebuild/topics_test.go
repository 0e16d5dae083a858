package rebuild_test

import (
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/journal"
	"github.com/strandline/strandline/internal/topic"
)

const partition = "topics/t/0"

func (s *site) createTopic() {
	must(topic.RecordPrefix(s.ctx, s.Catalog, ""))
	must(catalog.StateOf(s.Catalog).UpdateState(s.ctx, catalog.StateChange{Key: topic.TopicKeys + "t"}))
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
				s.rebuild()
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
