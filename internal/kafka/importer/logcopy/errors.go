package logcopy

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The kinds of Progress.Err and of the errors of Finish.
var (
	ErrTargetDeleted = errors.New("the topic was deleted in the target")
	ErrNotCopying    = errors.New("the target refuses the import")
	ErrSourceChanged = errors.New("the source has changed")
	ErrMismatch      = errors.New("the copy differs from the source")
	// ErrSourceGrew does not stop the topic.
	ErrSourceGrew = errors.New("the source is still being written to")
	// ErrNoEvidence means that a broker returns neither records nor evidence that there are none. It does not stop the topic.
	ErrNoEvidence = errors.New("returns no records")
)

var (
	errMoved     = errors.New("the partition's end in the target is not the expected offset")
	errCorrupt   = errors.New("unreadable record batch")
	errOmitted   = errors.New("the broker's response omits the partition")
	errNoTopic   = errors.New("the topic does not exist")
	errDifferent = errors.New("records differ")
	errRemoved   = errors.New("the topic is not being copied")
)

func isAny(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// isPermanent reports whether an error stops its topic if it repeats.
func isPermanent(err error) bool {
	return isAny(err, ErrTargetDeleted, ErrNotCopying, ErrSourceChanged, ErrMismatch, errCorrupt,
		kerr.TopicAuthorizationFailed, kerr.CorruptMessage, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.MessageTooLarge,
		kerr.PolicyViolation, kerr.UnsupportedCompressionType, kerr.UnsupportedVersion)
}

// mayBeStale reports whether a broker that has just started, or lags, can return a permanent error by mistake.
func mayBeStale(err error) bool {
	return isAny(err, errNoTopic, kerr.TopicAuthorizationFailed, kerr.CorruptMessage)
}

func nextStep(err error) string {
	switch {
	case isAny(err, ErrTargetDeleted):
		return "run the import again to copy it from the start"
	case isAny(err, ErrNotCopying):
		return "check its state with strandline topics describe"
	case isAny(err, errNoTopic):
		return "abandon the import to keep what was copied, or delete the topic in the target"
	case isAny(err, ErrSourceChanged, ErrMismatch):
		return "delete the topic in the target and import it again"
	case isAny(err, kerr.TopicAuthorizationFailed):
		return "grant Read on the topic in the source and All in the target, and run the import again"
	}
	return "check that broker's log, fix the cause and run the import again"
}

// classify gives a difference between the clusters its kind, and leaves other errors unchanged.
func classify(err, kind error) error {
	if errors.Is(err, errDifferent) {
		return fmt.Errorf("%w: %w", kind, err)
	}
	return err
}

// OffsetsText names a range of offsets that includes both ends.
func OffsetsText(first, last int64) string {
	if first == last {
		return fmt.Sprintf("offset %d", first)
	}
	return fmt.Sprintf("offsets %d to %d", first, last)
}
