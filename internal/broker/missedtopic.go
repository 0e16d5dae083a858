package broker

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// topicMissedBy returns the topic that a prefix of streams names but does not cover, and its first
// stream. The name is empty if the caller administers no such topic.
func (s *Session) topicMissedBy(ctx context.Context, prefix string) (name, first string, _ error) {
	name = strings.TrimSuffix(prefix, "/")
	if isTopicName := topic.Prefix("").CheckName(name) == nil; !isTopicName {
		return "", "", nil
	}
	topics, err := s.prefix.Load(ctx, s.State())
	if err != nil {
		return "", "", err
	}
	rights, err := s.Rights(access.Admin)
	if err != nil {
		return "", "", err
	}
	first = topics.Stream(name, 0)
	if topics == "" || strings.HasPrefix(first, prefix) || !rights.Streams.Has(first) {
		return "", "", nil
	}
	found, err := topics.LoadAdmission(ctx, s.State(), name)
	if err != nil {
		return "", "", err
	}
	if found.Partitions == 0 {
		return "", "", nil
	}
	return name, first, nil
}

// checkRuleMissesNoTopic refuses a retention rule that names a topic and matches no stream. The
// topic's records would be kept longer, or deleted sooner, than the caller believes.
func (s *Session) checkRuleMissesNoTopic(ctx context.Context, change streamops.RuleChange) error {
	if change.Remove {
		return nil
	}
	name, _, err := s.topicMissedBy(ctx, change.Prefix)
	if err != nil {
		return err
	}
	if name == "" {
		return nil
	}
	matches := false
	err = streamops.EachStream(ctx, s.catalog, change.Prefix, "", func(*catalog.Stream) (bool, error) {
		matches = true
		return false, nil
	})
	if err != nil {
		return err
	}
	if matches {
		return nil
	}
	return fmt.Errorf("%w: a rule for %q would not apply to the Kafka topic %s, and no uploaded stream has that prefix, so nothing was changed; "+
		"set the topic's retention.ms, or repeat this once such a stream exists", ErrInvalid, change.Prefix, name)
}

// checkDeleteMissesNoTopic fails a delete that matched no stream if its prefix names a topic, whose
// records the caller would take for deleted.
func (s *Session) checkDeleteMissesNoTopic(ctx context.Context, prefix string) error {
	name, _, err := s.topicMissedBy(ctx, prefix)
	if err != nil || name == "" {
		return err
	}
	return fmt.Errorf("%w: no stream has the prefix %q, and it does not cover the Kafka topic %s, so nothing was deleted; "+
		"to delete the topic, use strandline topics delete %[3]s", ErrInvalid, prefix, name)
}
