package kafka

import (
	"crypto/sha256"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// commitAttempt is an offset commit together with its retries. A commit that is refused as slow may
// continue in the background, and its retry then gets that result. If every retry did the work again,
// slow storage could store all of them and acknowledge none.
//
// Only work in the offsetQueue uses the fields.
type commitAttempt struct {
	stored  time.Time
	results []error
}

// storeOnce calls store, unless that has succeeded within the time that clients wait for a response.
func (a *commitAttempt) storeOnce(store func() ([]error, error)) ([]error, error) {
	if time.Since(a.stored) < defaultTimeout {
		return a.results, nil
	}
	results, err := store()
	if err == nil {
		a.stored, a.results = time.Now(), results
	}
	return results, err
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

// keep saves a member's attempt for its retry. Other callers do not own their partitions, so the
// same request may be meant to undo what someone else has committed since.
func (s *slowCommit) keep(req *kmsg.OffsetCommitRequest, attempt *commitAttempt) {
	if req.Generation >= 0 {
		*s = slowCommit{attempt, digestOfCommit(req)}
	}
}
