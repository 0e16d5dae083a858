package topics

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// PurgeTopic is DeleteTopic, and also schedules the early removal of the records from the bucket. If
// the topic is already deleted, it purges what is left of its partitions. It returns the receipt's ID.
func (s *Session) PurgeTopic(ctx context.Context, name, reference string) (receipt string, _ error) {
	prefix, err := s.authorizeTopic(ctx, name, toDelete)
	if err != nil {
		return "", err
	}
	if err := s.caller.CheckChange(); err != nil {
		return "", err
	}
	prefixes := []string{prefix.Streams(name)}
	if err := streamops.CheckPrefixesUnprotected(ctx, s.broker.State(), prefixes); err != nil {
		return "", err
	}
	defined, err := s.DefinitionsOf(ctx, []string{name})
	if err != nil {
		return "", err
	}
	rec := defined[name]
	covered := func(st *catalog.Stream) bool {
		_, index, isPartition := prefix.Parse(st.Name)
		return isPartition && (index < rec.Partitions || st.Last.Less(st.LiveFrom))
	}
	p := broker.Purge{Kind: erasure.KindTopic, Reference: reference, Prefixes: prefixes, Only: covered, Continues: ErrTopicDeleting}
	eraseName := func(ctx context.Context) (bool, error) { return s.caller.EraseTopicFromEvents(ctx, prefix, name) }
	receipt, err = s.caller.WithReceipt(ctx, p, func(ctx context.Context) error {
		if rec.exists() {
			return s.deleteTopics(ctx, []Deletion{{Name: name, purge: true}}, defined)[0]
		}
		found, err := s.hasStream(ctx, &p)
		if err == nil && !found {
			found, err = eraseName(ctx)
		}
		if err == nil && !found {
			return noTopic(name)
		}
		return err
	})
	if err != nil || !rec.exists() {
		return receipt, err
	}
	// An auditor erases a topic's name only together with one of its streams.
	found, err := s.hasStream(ctx, &p)
	if err == nil && !found {
		_, err = eraseName(ctx)
	}
	if err != nil {
		return receipt, fmt.Errorf("topic %q is deleted, but its name may remain in events; repeat the request: %w", name, err)
	}
	return receipt, nil
}

// hasStream reports whether a deleted topic has left a stream to purge.
func (s *Session) hasStream(ctx context.Context, p *broker.Purge) (found bool, _ error) {
	err := streamops.EachStream(ctx, s.broker.Catalog(), p.Prefixes[0], "", func(st *catalog.Stream) (bool, error) {
		found = p.Only(st)
		return !found, nil
	})
	return found, err
}
