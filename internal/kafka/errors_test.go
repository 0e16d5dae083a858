package kafka

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
)

func TestErrorCodes(t *testing.T) {
	t.Parallel()
	const storage = codeKafkaStorageError
	for _, c := range []struct {
		err           error
		produce, read int16
	}{
		{errors.Join(localtier.ErrFenced, topic.ErrUncertain), codeRequestTimedOut, storage},
		{errors.Join(localtier.ErrNotOwner, topic.ErrUncertain), codeRequestTimedOut, storage},
		{&localtier.NotOwnerError{}, codeNotLeaderOrFollower, codeNotLeaderOrFollower},
		{&localtier.EpochError{}, codeNotLeaderOrFollower, codeNotLeaderOrFollower},
		{localtier.ErrLeaseLost, codeNotLeaderOrFollower, codeNotLeaderOrFollower},
		{broker.ErrStopping, codeNotLeaderOrFollower, codeNotLeaderOrFollower},
		{&localtier.BackpressureError{Full: true}, codeNotEnoughReplicas, storage},
		{context.DeadlineExceeded, codeNotEnoughReplicas, storage},
		{catalog.ErrUnavailable, codeNotEnoughReplicas, storage},
		{errors.Join(catalog.ErrUnavailable, context.Canceled), codeNotEnoughReplicas, codeNotLeaderOrFollower},
		{objstore.ErrUnavailable, codeNotEnoughReplicas, storage},
		{coldload.ErrLost, storage, codeCorruptMessage},
		{coldload.ErrCorrupt, storage, codeCorruptMessage},
		{access.ErrUnauthenticated, codeNotLeaderOrFollower, codeNotLeaderOrFollower},
		{access.ErrLimited, codeTopicAuthorizationFailed, codeTopicAuthorizationFailed},
		{topics.ErrNoTopic, codeUnknownTopicOrPartition, codeUnknownTopicOrPartition},
		{topics.ErrOffsetRange, codeOffsetOutOfRange, codeOffsetOutOfRange},
		{topic.ErrSequence, codeOutOfOrderSequenceNumber, storage},
		{topic.ErrProducerEpoch, codeInvalidProducerEpoch, storage},
		{localtier.ErrTooLarge, codeMessageTooLarge, storage},
		{localtier.ErrInvalid, codeInvalidRecord, storage},
	} {
		err := fmt.Errorf("wrapped: %w", c.err)
		if produceCode(err) != c.produce || readCode(err) != c.read {
			t.Errorf("%v: got the codes %d and %d, want %d and %d", c.err, produceCode(err), readCode(err), c.produce, c.read)
		}
	}
}
