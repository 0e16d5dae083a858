package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/service/topics"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// partitionLike also matches numbers that no partition has, such as 07 and -1.
var partitionLike = regexp.MustCompile(`/([^/]+)/-?[0-9]+$`)

// topicOfPartition returns the topic that the command's stream would be a partition of.
func (h *topicHint) topicOfPartition() (name string, ok bool) {
	match := partitionLike.FindStringSubmatch(h.given)
	if match == nil || h.byPrefix || !slices.Contains([]string{"append", "cat", "tail", "consume"}, pathOf(h.cmd)) {
		return "", false
	}
	return match[1], true
}

// checkPartition warns of a stream that is named like a partition which its topic does not have.
func (h *topicHint) checkPartition(found topics.Namesake) {
	streams := strings.TrimRight(found.Stream, "0123456789")
	if found.Partitions == 0 || !strings.HasPrefix(h.given, streams) {
		return
	}
	prefix := topic.Prefix(strings.TrimSuffix(streams, h.name+"/"))
	if _, number, ok := prefix.Parse(h.given); ok && number < found.Partitions {
		h.partitionExists.Store(true)
		return
	}
	h.shown.Store(true)
	h.app.warnf("%q is not a partition of topic %s, which has %s, so Kafka consumers do not see its rows; use a number from 0 to %d, or add partitions with strandline topics alter",
		h.given, h.name, countOf(int(found.Partitions), "partition"), found.Partitions-1)
}

// readEmptyPartition reports whether a read failed only because a partition has no stream until its
// first record. A token shows that it once had records, and a follow must not seem to have ended.
func (a *app) readEmptyPartition(r *readFlags, err error) bool {
	_, notToken := segment.ParseToken(r.from)
	if a.hint == nil || r.follow || r.after != "" || notToken == nil {
		return false
	}
	noStream := errors.Is(err, client.ErrNoStream) || errors.Is(err, catalog.ErrNotFound)
	return noStream && a.hint.partitionExists.Load()
}
