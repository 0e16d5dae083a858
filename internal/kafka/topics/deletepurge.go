package topics

import (
	"context"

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
	return s.caller.WithReceipt(ctx, p, func(ctx context.Context) error {
		if rec.exists() {
			return s.deleteTopics(ctx, []Deletion{{Name: name, purge: true}}, defined)[0]
		}
		return s.checkRemains(ctx, name, &p)
	})
}

// checkRemains returns ErrNoTopic unless a deleted topic has left a stream to purge.
func (s *Session) checkRemains(ctx context.Context, name string, p *broker.Purge) error {
	found := false
	err := streamops.EachStream(ctx, s.broker.Catalog(), p.Prefixes[0], "", func(st *catalog.Stream) (bool, error) {
		found = p.Only(st)
		return !found, nil
	})
	if err != nil {
		return err
	}
	if !found {
		return noTopic(name)
	}
	return nil
}
