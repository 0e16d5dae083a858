package kafka

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// commitAttempt is an offset commit together with its retries. A commit that is refused as slow may
// continue in the background, and its retry then only reads the offsets back. If every retry queued
// behind the group's other commits, slow storage could store all of them and acknowledge none.
//
// Only work in the offsetQueue uses it.
type commitAttempt struct {
	stored time.Time // when every partition last succeeded
}

// storeOnce calls store, unless that has succeeded within the time that clients wait for a response
// and the offsets are unchanged. In that case no partition has an error, and the results are nil.
func (a *commitAttempt) storeOnce(store func() ([]error, error), unchanged func() bool) ([]error, error) {
	if time.Since(a.stored) < defaultTimeout && unchanged() {
		return nil, nil
	}
	a.stored = time.Time{}
	results, err := store()
	if err == nil && errors.Join(results...) == nil {
		a.stored = time.Now()
	}
	return results, err
}

// hasOffsets reports whether a group has a commit's offsets, and no open transaction can replace
// them. It reports false if it cannot check.
func (s offsetSession) hasOffsets(ctx context.Context, group string, commit *groups.Commit) bool {
	unstable, err := s.groups.Unstable(ctx, group)
	if err != nil {
		return false
	}
	partitions := make([]topics.Partition, len(commit.Offsets))
	for i, o := range commit.Offsets {
		partitions[i] = o.Partition
	}
	stored, results, err := s.groups.FetchOffsetsOf(ctx, group, partitions, commit.TopicIDs)
	if err != nil {
		return false
	}
	for i, want := range commit.Offsets {
		got := stored[i]
		same := got.Offset == want.Offset && got.LeaderEpoch == want.LeaderEpoch && bytes.Equal(got.Metadata, want.Metadata)
		if !same || results[i] != nil || unstable[want.Partition] {
			return false
		}
	}
	return true
}

// slowCommit is a connection's last commit, if that was refused as slow. Only handlers use it.
type slowCommit struct {
	attempt *commitAttempt
	request commitDigest
}

type commitDigest [sha256.Size]byte

func digestOfCommit(req *kmsg.OffsetCommitRequest) commitDigest {
	return sha256.Sum256(req.AppendTo([]byte{byte(req.Version)}))
}

// take returns the attempt that a request retries, or a new one.
func (s *slowCommit) take(req *kmsg.OffsetCommitRequest) *commitAttempt {
	last := *s
	*s = slowCommit{}
	if last.attempt != nil && last.request == digestOfCommit(req) {
		return last.attempt
	}
	return &commitAttempt{}
}

// keep saves a member's attempt for its retry. Other callers may commit only while the group is
// empty, which their retries must check again.
func (s *slowCommit) keep(req *kmsg.OffsetCommitRequest, attempt *commitAttempt) {
	if req.Generation >= 0 {
		*s = slowCommit{attempt, digestOfCommit(req)}
	}
}
