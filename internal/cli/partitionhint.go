package cli

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

var partitionLike = regexp.MustCompile(`/([^/]+)/[0-9]+$`)

// topicOfPartition returns the topic that the command's stream would be a partition of.
func (h *topicHint) topicOfPartition() (name string, ok bool) {
	match := partitionLike.FindStringSubmatch(h.given)
	if match == nil || h.byPrefix || !slices.Contains([]string{"cat", "tail", "consume"}, pathOf(h.cmd)) {
		return "", false
	}
	return match[1], true
}

// notePartition records whether the topic has the command's stream.
func (h *topicHint) notePartition(found topics.Namesake) {
	prefix := topic.Prefix(strings.TrimSuffix(strings.TrimRight(found.Stream, "0123456789"), h.name+"/"))
	_, number, ok := prefix.Parse(h.given)
	h.partitionExists.Store(ok && number < found.Partitions)
}

// readEmptyPartition reports whether a read failed only because a partition has no stream until its
// first record. A token shows that it once had records, and a follow must not seem to have ended.
func (a *rowCommands) readEmptyPartition(r *readFlags, err error) bool {
	_, notToken := segment.ParseToken(r.from)
	if a.hint == nil || r.follow || r.after != "" || notToken == nil {
		return false
	}
	noStream := errors.Is(err, client.ErrNoStream) || errors.Is(err, catalog.ErrNotFound)
	return noStream && a.hint.partitionExists.Load()
}
