package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// A topic is deleted in three steps, each of which any process can repeat:
//
//  1. Its record is marked, and lists every partition as pending.
//  2. Each shard's owner stops admitting batches, restarts the offsets, deletes the rows, and takes
//     its partitions off the list, a page at a time. Anyone may do that for a shard without an
//     owner or unpublished rows.
//  3. The record is deleted with the topic's retention rule, after its committed offsets.
//
// Topics that are deleted together share each step's queries and journal entries.

// markPage is how many topics one transaction marks. Each record can have 50 kB.
const markPage = 200

// DeleteTopic permanently deletes a topic, its rows and its committed offsets. ErrTopicDeleting means
// that an owner has not confirmed in time. The deletion then continues in the background.
func (s *Session) DeleteTopic(ctx context.Context, name string) error {
	return s.DeleteTopics(ctx, []string{name})[0]
}

// DeleteTopics is DeleteTopic with a result for each name. It marks all topics first, even if ctx ends.
func (s *Session) DeleteTopics(ctx context.Context, names []string) []error {
	all := make([]Deletion, len(names))
	for i, name := range names {
		all[i].Name = name
	}
	return s.deleteTopics(ctx, all, nil)
}

// Deletion names a topic to delete.
type Deletion struct {
	Name string
	ByID bool // the client gave the topic's ID, and may not know its name

	purge bool // for the event
}

// DeleteListed is DeleteTopics for the topics of a listing. It spares later ones with their names.
func (s *Session) DeleteListed(ctx context.Context, d *Directory, all []Deletion) []error {
	return s.deleteTopics(ctx, all, d.ByName)
}

func (s *Session) deleteTopics(ctx context.Context, all []Deletion, listed map[string]Definition) []error {
	marking, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.broker.Delays().ForBoth(topicsStepTime))
	defer cancel()
	results := make([]error, len(all))
	var allowed []*requestedDeletion
	readProtection := s.newProtectionReader(marking)
	for i, d := range all {
		err := s.authorizeDeletion(marking, d)
		if err == nil {
			err = s.caller.CheckChange()
		}
		var protection streamops.Protection
		if err == nil {
			protection, err = readProtection()
		}
		if results[i] = err; err == nil {
			allowed = append(allowed, &requestedDeletion{topicDeletion: topicDeletion{name: d.Name, id: listed[d.Name].ID}, protection: protection, purge: d.purge, result: &results[i]})
		}
	}
	recording := s.caller.Recording()
	s.markInSession(marking, allowed, recording)
	recording.Finish(marking, outcomesOf(allowed)...)
	s.awaitDeletions(ctx, slices.DeleteFunc(allowed, func(d *requestedDeletion) bool { return *d.result != nil }))
	return results
}

// requestedDeletion is one topic of a call of DeleteTopics.
type requestedDeletion struct {
	topicDeletion
	protection streamops.Protection
	purge      bool
	result     *error
	outcome    dbsession.Outcome
}

func outcomesOf(all []*requestedDeletion) []broker.Outcome {
	outcomes := make([]broker.Outcome, len(all))
	for i, d := range all {
		outcomes[i] = broker.Outcome{Kind: broker.EventTopicDelete, Subject: d.name, Detail: "deleted", Err: *d.result}
		if d.purge {
			outcomes[i].Detail = broker.TopicPurgedVerb
		}
	}
	return outcomes
}

// markInSession is markAll in one database session. A later attempt leaves out the names that had no
// topic, and knows the others by their IDs, so it spares any topic that was created meanwhile.
func (s *Service) markInSession(ctx context.Context, all []*requestedDeletion, recording *broker.Recording) {
	if len(all) == 0 {
		return
	}
	left := slices.Clone(all)
	err := dbsession.Run(ctx, s.broker.Catalog(), func(ctx context.Context) error {
		left = slices.DeleteFunc(left, func(d *requestedDeletion) bool { return errors.Is(*d.result, ErrNoTopic) })
		s.markAll(ctx, left, recording)
		for _, d := range left {
			d.outcome.Note(*d.result)
		}
		return nil
	})
	for _, d := range left {
		*d.result = d.outcome.Final(cmp.Or(*d.result, err))
	}
}

// markAll normally writes one journal entry. That fails if another process finishes one of the
// deletions meanwhile, so it then tries each half.
func (s *Service) markAll(ctx context.Context, all []*requestedDeletion, recording *broker.Recording) {
	mark := func(ctx context.Context) error {
		for page := range slices.Chunk(all, markPage) {
			if len(page) > 1 && s.markTogether(ctx, page) {
				continue
			}
			for _, d := range page {
				*d.result = s.updateTopic(ctx, d.name, topicUpdate{apply: d.mark})
			}
		}
		recording.Committed(ctx, outcomesOf(all)...)
		return nil
	}
	err := journal.Batch(ctx, mark)
	switch {
	case !errors.Is(err, journal.ErrUndone):
	case len(all) == 1:
		err = journal.Batch(ctx, mark)
	default:
		s.markAll(ctx, all[:len(all)/2], recording)
		s.markAll(ctx, all[len(all)/2:], recording)
		return
	}
	for _, d := range all {
		*d.result = cmp.Or(*d.result, err)
	}
}

// markTogether tries to mark topics in one transaction. A repeated name or a conflict prevents that.
func (s *Service) markTogether(ctx context.Context, page []*requestedDeletion) (marked bool) {
	defined, err := s.DefinitionsOf(ctx, namesOf(page))
	if err != nil {
		return false
	}
	var changes []catalog.StateChange
	names := map[string]bool{}
	for _, d := range page {
		rec := defined[d.name]
		if *d.result = d.mark(&rec); *d.result == nil {
			changes, names[d.name] = append(changes, rec.changes(d.name, rec.version)...), true
		}
	}
	if len(changes) > 0 {
		_, err = s.broker.State().UpdateState(ctx, append(changes, s.announceChange())...)
	}
	s.close(func(p Partition, _ *partition) bool { return names[p.Topic] })
	return err == nil
}

func (d *requestedDeletion) mark(rec *Definition) error {
	if d.id != "" && rec.ID != d.id { // another process has finished the deletion; journal that
		return nil
	}
	if d.id = rec.ID; !rec.exists() {
		return noTopic(d.name)
	}
	if err := d.protection.CheckTopic(rec.protection(d.name)); err != nil {
		return err
	}
	for i := int32(0); !rec.Deleting && i < rec.Partitions; i++ {
		rec.Pending = append(rec.Pending, i)
	}
	rec.Deleting = true
	return nil
}

// DeletionIsFinal reports whether the topic's mark is known to be in the journal, so that no rebuild
// brings the topic back. The mark is journaled before any partition leaves the pending list.
func (r Definition) DeletionIsFinal() bool {
	return r.Deleting && len(r.Pending) < int(r.Partitions)
}

// topicDeletion identifies the topic to delete. A later one of the same name has another ID.
type topicDeletion struct{ name, id string }

// errDeletionOver means that another process has finished the deletion.
var errDeletionOver = errors.New("the topic is already deleted")

func (d *topicDeletion) check(rec Definition) error {
	if rec.ID != d.id || !rec.Deleting {
		return errDeletionOver
	}
	return nil
}
