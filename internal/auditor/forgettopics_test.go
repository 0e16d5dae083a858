package auditor_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestPartitionIsForgottenOnlyAfterItsTopic(t *testing.T) {
	t.Parallel()
	const partition = "topics/t/0"
	e := &erasure{Tier: audittest.New(t, memstore.Options{})}
	_, err := topic.RecordPrefix(e.Ctx(), e.DB, "")
	e.Must(err)
	e.Slot(audittest.Write{Stream: partition, Rows: 2, Size: 10}, audittest.Write{Stream: "kept", Rows: 2, Size: 256})
	deleted, err := e.DB.DeleteStream(e.Ctx(), partition)
	e.Must(err)
	e.Must(topic.SaveEnd(e.Ctx(), e.DB, partition, topic.End{Last: deleted.Last, Next: 2}))
	for _, exists := range []bool{true, false} {
		_, err = e.DB.UpdateState(e.Ctx(), catalog.StateChange{Key: topic.TopicKeys + "t", Value: []byte("{}"), Expect: catalog.AnyVersion, Delete: !exists})
		e.Must(err)
		e.audit(forgetSoon)
		e.audit(forgetSoon)
		end, _, err := topic.LoadEnd(e.Ctx(), e.DB, partition)
		e.Must(err)
		if slices.Contains(e.streams(), partition) != exists || (end.Next == 2) != exists {
			t.Fatalf("the topic exists: %v; streams %v, saved end %+v", exists, e.streams(), end)
		}
	}
}

func TestLateUploadOfAForgottenPartitionMovesNoOffsetOfALaterTopic(t *testing.T) {
	t.Parallel()
	const partition = "topics/t/0"
	for name, c := range map[string]struct {
		start int64       // set by an import
		loss  segment.Seq // the later topic lost rows before this
		rows  int
		want  int64
	}{
		"empty":                   {},
		"with rows":               {rows: 3, want: 3},
		"imported":                {start: 100, want: 100},
		"loss below the horizon":  {loss: 2, want: topic.LossGap},
		"loss beyond the horizon": {loss: 5, want: topic.LossGap},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := &erasure{Tier: audittest.New(t, memstore.Options{})}
			e.Damaged = true
			late := e.forgetPartition(partition)

			commitKey := topic.CommitKey("g", "t")
			changes := []catalog.StateChange{
				{Key: topic.TopicKeys + "t", Value: []byte("{}")},
				topic.Commits{TopicID: "later", Partitions: map[int32]topic.CommittedOffset{0: {Offset: c.start}}}.Put(commitKey),
			}
			if c.start > 0 {
				changes = append(changes, topic.End{Next: c.start, Imported: true}.Put(partition, 0))
			}
			_, err := e.DB.UpdateState(e.Ctx(), changes...)
			e.Must(err)
			if c.loss > 0 {
				e.Must(topic.RecordLoss(e.Ctx(), e.DB, topic.OffsetGap{At: segment.Pos{Epoch: 1, Seq: c.loss}}))
			}
			if c.rows > 0 {
				e.Slot(audittest.Write{Stream: partition, Rows: c.rows, Size: 10})
			}
			e.Must(journal.New(e.DB, e.Classes).Checkpoint(e.Ctx()))

			classes := e.copyOfBucket(late)
			for round := range 2 {
				fresh := memory.New(memory.Options{})
				create := func(context.Context) (catalog.Catalog, error) { return fresh, nil }
				_, err := rebuild.Run(e.Ctx(), rebuild.Options{Classes: classes, Now: time.Now, NewID: uuid.New, Create: create})
				e.Must(err)
				end, err := topic.Finder{Catalog: fresh, Classes: classes, Prefix: topic.DefaultPrefix}.End(e.Ctx(), partition)
				if err != nil || end.Next != c.want {
					t.Errorf("rebuild %d: the end is %+v, %v; want the offset %d", round, end, err, c.want)
				}
				record, err := fresh.GetState(e.Ctx(), commitKey)
				e.Must(err)
				if commits, _ := topic.DecodeCommits(record.Value); c.loss == 0 && commits.Partitions[0].Offset != c.start {
					t.Errorf("rebuild %d: the group has %+v, want the offset %d", round, commits, c.start)
				}
			}
		})
	}
}

// forgetPartition writes, deletes and forgets a partition. It returns the packs that had its rows.
func (e *erasure) forgetPartition(partition string) map[string][]byte {
	_, err := topic.RecordPrefix(e.Ctx(), e.DB, "")
	e.Must(err)
	e.Slot(audittest.Write{Stream: partition, Rows: 2, Size: 256}, audittest.Write{Stream: "kept", Rows: 2, Size: 256})
	e.SettleAll()
	packs := e.bodies(e.Keys(segment.KeyPack))
	_, err = e.DB.DeleteStream(e.Ctx(), partition)
	e.Must(err)
	e.audit(forgetSoon)
	e.audit(forgetSoon)
	if _, err := e.DB.Stream(e.Ctx(), partition); !errors.Is(err, catalog.ErrNotFound) {
		e.T.Fatalf("the partition is not forgotten: %v", err)
	}
	return packs
}

func (e *erasure) bodies(keys []string) map[string][]byte {
	all := map[string][]byte{}
	for _, key := range keys {
		body, _, err := e.Store.ReadAll(e.Ctx(), key, 1<<24)
		e.Must(err)
		all[key] = body
	}
	return all
}

// copyOfBucket returns a new bucket with the current objects and some more.
func (e *erasure) copyOfBucket(more map[string][]byte) objstore.Classes {
	store, objects := e.Open(memstore.New(memstore.Options{})), e.bodies(e.Keys())
	maps.Copy(objects, more)
	for key, body := range objects {
		_, err := store.PutOnce(e.Ctx(), key, body, nil)
		e.Must(err)
	}
	return objstore.Classes{string(segment.ClassStandard): {store}}
}
