package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/core/streamops"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// A topic is deleted in three steps, each of which any process can repeat:
//
//  1. Its record is marked, and lists every partition as pending.
//  2. Each shard's owner stops admitting batches, deletes the rows, restarts the offsets, and takes
//     its partitions off the list. Anyone may do that for a shard without an owner or unpublished rows.
//  3. The record is deleted with the topic's retention rule, after its committed offsets.

// deletePoll is how often DeleteTopic checks whether the other owners have finished.
const deletePoll = 200 * time.Millisecond

// DeleteTopic permanently deletes a topic, its rows and its committed offsets. ErrTopicDeleting means
// that an owner has not confirmed in time. The deletion then continues in the background.
func (s *Session) DeleteTopic(ctx context.Context, name string) error {
	prefix, err := s.authorizeTopic(ctx, name, access.Admin)
	if err != nil {
		return err
	}
	if err := s.caller.CheckChange(); err != nil {
		return err
	}
	d := topicDeletion{prefix: prefix, name: name}
	retrying := false
	mark := topicUpdate{apply: func(rec *Definition) error {
		if retrying && rec.ID != d.id { // another process has finished the deletion; journal that
			return nil
		}
		if d.id = rec.ID; !rec.exists() {
			return noTopic(name)
		}
		for i := int32(0); !rec.Deleting && i < rec.Partitions; i++ {
			rec.Pending = append(rec.Pending, i)
		}
		rec.Deleting = true
		return nil
	}}
	if err = s.updateTopic(ctx, name, mark); errors.Is(err, journal.ErrUndone) {
		retrying = true
		err = s.updateTopic(ctx, name, mark)
	}
	if err := s.caller.RecordEvent(ctx, "topic-delete", name, "deleted", err); err != nil {
		return err
	}
	for began := time.Now(); ; {
		d.Session = s.For(s.caller.Renew()) // the epoch may change meanwhile
		if err = d.advance(ctx); err == nil {
			return nil
		}
		if time.Since(began) > s.broker.Options().Hold || wakeup.Sleep(ctx, deletePoll) != nil {
			return fmt.Errorf("%w: %q; its writers finish that by themselves, and its name stays taken until then; last obstacle: %v", ErrTopicDeleting, name, err) //nolint:errorlint // only the first kind applies
		}
	}
}

// topicDeletion is this process's part in deleting a marked topic.
type topicDeletion struct {
	*Session
	prefix   topic.Prefix
	name, id string
}

// errDeletionOver means that another process has finished the deletion.
var errDeletionOver = errors.New("the topic is already deleted")

func (d *topicDeletion) check(rec *Definition) error {
	if rec.ID != d.id || !rec.Deleting {
		return errDeletionOver
	}
	return nil
}

func (d *topicDeletion) load(ctx context.Context) (Definition, error) {
	rec, err := d.Definition(ctx, d.name)
	return rec, cmp.Or(err, d.check(&rec))
}

// advance does what this process can, and returns nil once the topic is gone.
func (d *topicDeletion) advance(ctx context.Context) error {
	rec, err := d.load(ctx)
	if err == nil {
		err = d.confirm(ctx, rec.Pending)
	}
	if err == nil {
		err = d.finish(ctx)
	}
	if errors.Is(err, journal.ErrUndone) { // also when another process has finished first
		_, now := d.load(ctx)
		err = cmp.Or(now, err)
	}
	if errors.Is(err, errDeletionOver) {
		return nil
	}
	return err
}

// confirm returns nil if no partition is pending afterwards.
func (d *topicDeletion) confirm(ctx context.Context, pending []int32) error {
	d.close(func(p Partition, _ *partition) bool { return p.Topic == d.name })
	done, failed := map[int32]bool{}, map[segment.Shard]bool{}
	var obstacle error
	// The deletes are journaled first, so that no rebuild restores their rows into a new topic.
	if err := journal.Batch(ctx, func(ctx context.Context) error {
		for _, i := range pending {
			if shard := d.caller.ChainOf(d.prefix.Stream(d.name, i)).Shard; failed[shard] {
				continue
			} else if err := d.deletePartition(ctx, i); err != nil {
				failed[shard], obstacle = true, err
			} else {
				done[i] = true
			}
		}
		return nil
	}); err != nil || len(done) == 0 {
		return cmp.Or(err, obstacle)
	}
	return cmp.Or(d.updateTopic(ctx, d.name, topicUpdate{apply: func(rec *Definition) error {
		rec.Pending = slices.DeleteFunc(slices.Clone(rec.Pending), func(i int32) bool { return done[i] })
		return d.check(rec)
	}}), obstacle)
}

func (d *topicDeletion) deletePartition(ctx context.Context, i int32) error {
	stream := d.prefix.Stream(d.name, i)
	_, err := d.caller.WithAllRows(ctx, stream, broker.DeleteOptions{}, func() error {
		// Both are read before the topic, so a process that stalls here cannot harm a new topic of this name.
		st, err := d.broker.Catalog().Stream(ctx, stream)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
		_, version, err := topic.LoadEnd(ctx, d.broker.State(), stream)
		if err == nil {
			_, err = d.load(ctx)
		}
		if err == nil {
			err = d.broker.Parts().Streams.DeleteThrough(ctx, stream, st.Last)
		}
		if log := d.broker.StreamLog(stream); log.Exists() {
			defer log.Topics().Reload(stream)
		}
		if err != nil || st.Last == (segment.Pos{}) && version == 0 {
			return err
		}
		_, err = d.broker.State().UpdateState(ctx, topic.End{Last: st.Last}.Put(stream, version))
		return err
	})
	return err
}

func (d *topicDeletion) finish(ctx context.Context) error {
	return journal.Batch(ctx, func(ctx context.Context) error {
		if _, err := d.load(ctx); err != nil {
			return err
		}
		for _, step := range d.onDelete {
			if err := step(ctx, d.name); err != nil {
				return err
			}
		}
		rule := &streamops.RuleChange{Prefix: d.prefix.Streams(d.name), Remove: true}
		return d.updateTopic(ctx, d.name, topicUpdate{rule: rule, apply: func(rec *Definition) error {
			err := d.check(rec)
			*rec = Definition{}
			return err
		}})
	})
}
