package exportsource

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// topicState is the selected topic when a run began. It is zero if there is none.
type topicState struct {
	id       string
	cleaning *topic.Cleaning // nil unless it is compacted
	readAt   time.Time
}

// loadTopic must follow the read of the chains, so that the run has no row of a later topic of that name.
func (r *run) loadTopic(ctx context.Context) error {
	name := r.query.Topic
	if name == "" {
		return nil
	}
	found, defaults, err := topic.Read(ctx, r.catalog, name)
	if err != nil {
		return fmt.Errorf("look up topic %q: %w", name, err)
	}
	var record struct {
		ID       string            `json:"id"`
		Deleting bool              `json:"deleting"`
		Configs  map[string]string `json:"configs"`
	}
	if err := statetable.Decode(found[topic.TopicKeys+name], &record); err != nil || record.Deleting {
		return err
	}
	r.topic = topicState{id: record.ID, readAt: r.asOf}
	r.cursor.TopicID = cmp.Or(r.cursor.TopicID, record.ID)
	if !topic.Compacts(defaults.Effective(record.Configs)) {
		return nil
	}
	compacted, err := new(topic.CompactedList).Load(ctx, r.catalog)
	if i := slices.IndexFunc(compacted, func(c topic.Compacted) bool { return c.Name == name }); i >= 0 {
		r.topic.cleaning = &compacted[i].Cleaning
	}
	return err
}

// readsOlderCopy reports whether the source, such as a backup, ends before what an earlier run has seen.
func (r *run) readsOlderCopy() bool {
	older := len(r.chains) < len(r.cursor.Chains)
	for _, c := range r.chains {
		if c.end > c.at.Listed {
			return false
		}
		older = older || c.end < c.at.Listed
	}
	return older
}

// checkTopic reports a deleted topic in every run, and a recreated one once.
func (r *run) checkTopic() []Stale {
	if r.topic.id == r.cursor.TopicID || r.readsOlderCopy() {
		return nil
	}
	if r.topic.id == "" {
		return []Stale{{Cause: TopicDeleted, Certainty: Certain, Message: fmt.Sprintf("topic %q was deleted after this export began", r.query.Topic)}}
	}
	r.cursor.TopicID = r.topic.id
	return []Stale{{Cause: TopicRecreated, Certainty: Certain, Message: fmt.Sprintf(
		"topic %q was deleted and created again after this export began, so its offsets repeat those in the earlier files", r.query.Topic)}}
}

// checkTombstones applies Kafka's rule that a reader must catch up within delete.retention.ms.
func (r *run) checkTombstones(ctx context.Context) ([]Stale, error) {
	cleaning, since := r.topic.cleaning, r.cursor.CaughtUp
	if cleaning == nil || since.IsZero() || r.topic.readAt.Sub(since) <= cleaning.DeleteRetention {
		return nil, nil
	}
	rewritten := false // a slot still has all its rows
	for _, c := range r.chains {
		err := c.eachRef(ctx, func(ref *catalog.Ref) { rewritten = rewritten || !ref.IsSlot() && ref.Last >= c.from(ref.Stream) })
		if err != nil {
			return nil, err
		}
	}
	if !rewritten {
		return nil, nil
	}
	return []Stale{{Cause: TombstonesMissed, Certainty: Possible, Message: fmt.Sprintf(
		"topic %q keeps tombstones for %s, and this export last caught up at %s, so the files may show deleted keys as live; export more often, or raise %s",
		r.query.Topic, cleaning.DeleteRetention, since.Format(time.RFC3339), topic.DeleteRetentionConfig)}}, nil
}

// needTombstones starts the time limit, once the files may have a record. The topic can become compacted later.
func (r *run) needTombstones() {
	if r.cursor.CaughtUp.IsZero() {
		r.cursor.CaughtUp = r.topic.readAt
	}
}

// noteCaughtUp records the time before which the export needs no further tombstone.
func (r *run) noteCaughtUp() {
	at := r.topic.readAt
	if until := r.query.Until; !until.IsZero() && until.Before(at) {
		at = until.UTC()
	}
	hasRecords := !r.cursor.CaughtUp.IsZero()
	if hasRecords && at.After(r.cursor.CaughtUp) && !r.readsOlderCopy() {
		r.cursor.CaughtUp = at
	}
}
