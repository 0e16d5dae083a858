package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/transactions"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// refusal is an error that the listener finds itself.
type refusal struct {
	code    int16
	message string
}

func (r *refusal) Error() string { return r.message }

func refuse(code int16, format string, args ...any) error {
	return &refusal{code, fmt.Sprintf(format, args...)}
}

// errorCode returns the code for an error of a request about topics. Clients expect only some codes
// from each request, so produceCode, readCode and metadataCode narrow it, and groups have their own.
func errorCode(err error) int16 {
	if err == nil {
		return codeNone
	}
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.code
	}
	if code, denied := deniedCode(err); denied {
		return code
	}
	is := func(kinds ...error) bool {
		return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
	}
	switch {
	case is(topic.ErrUncertain): // first, because its cause may be a kind that says nothing was stored
		return codeRequestTimedOut
	case is(access.ErrUnauthenticated): // the token has just expired; the client retries on a new connection
		return codeNotLeaderOrFollower
	case is(topics.ErrOldConnection, topic.ErrClosed):
		return codeNotLeaderOrFollower
	case is(topics.ErrTransactionalID):
		return codeTransactionalIDAuthorizationFailed
	case is(access.ErrForbidden):
		return codeTopicAuthorizationFailed
	case is(topics.ErrNoTopicID):
		return codeUnknownTopicID
	case is(topics.ErrNoTopic, topics.ErrTopicDeleting):
		return codeUnknownTopicOrPartition
	case is(topics.ErrTopicName, topic.ErrName):
		return codeInvalidTopic
	case is(topics.ErrTopicExists):
		return codeTopicAlreadyExists
	case is(topics.ErrPartitionLimit, topics.ErrRuleLimit, topics.ErrCompacted, topics.ErrImport, topic.ErrImporting, topic.ErrImportStopped):
		return codePolicyViolation
	case is(streamops.ErrProtected):
		return codePolicyViolation
	case is(topics.ErrPartitions):
		return codeInvalidPartitions
	case is(topics.ErrReplicas):
		return codeInvalidReplicationFactor
	case is(topics.ErrTopicConfig):
		return codeInvalidConfig
	case is(topics.ErrTimestamp):
		return codeInvalidTimestamp
	case is(topic.ErrNoKey):
		return codeInvalidRecord
	case is(topics.ErrOffsetRange):
		return codeOffsetOutOfRange
	case is(topic.ErrSequence, topic.ErrImportOffset):
		return codeOutOfOrderSequenceNumber
	case is(topic.ErrProducerEpoch, txn.ErrFenced):
		return codeInvalidProducerEpoch
	case is(txn.ErrProducerID):
		return codeInvalidProducerIDMapping
	case is(txn.ErrState):
		return codeInvalidTxnState
	case is(localtier.ErrTooLarge, segment.ErrTooLarge):
		return codeMessageTooLarge
	case is(broker.ErrInvalid, localtier.ErrInvalid):
		return codeInvalidRequest
	case chainread.Moved(err), chainread.LogStopped(err), is(topics.ErrNoLeader, broker.ErrStopping, net.ErrClosed):
		return codeNotLeaderOrFollower
	case broker.Rejected(err), is(broker.ErrUnpublished, topic.ErrProducerLimit, context.DeadlineExceeded, context.Canceled,
		catalog.ErrUnavailable, catalog.ErrAmbiguous, objstore.ErrUnavailable, objstore.ErrShort):
		return codeRequestTimedOut
	case is(wal.ErrPoisoned, catalog.ErrNoSpace, objstore.ErrDenied):
		return codeKafkaStorageError
	}
	return codeUnknownServerError
}

// deniedCode returns the code for a refusal by the ACLs, which in every request follows from the resource's type.
func deniedCode(err error) (code int16, ok bool) {
	denied, ok := errors.AsType[*broker.DeniedError](err)
	if !ok {
		return codeNone, false
	}
	switch denied.Type {
	case acl.Topic:
		return codeTopicAuthorizationFailed, true
	case acl.Group:
		return codeGroupAuthorizationFailed, true
	case acl.TransactionalID:
		return codeTransactionalIDAuthorizationFailed, true
	default:
		return codeClusterAuthorizationFailed, true
	}
}

// produceCode returns REQUEST_TIMED_OUT only if the batch may have been stored.
func produceCode(err error) int16 {
	switch code := errorCode(err); {
	case code == codeRequestTimedOut && !errors.Is(err, topic.ErrUncertain):
		return codeNotEnoughReplicas // retriable, and means that nothing was stored
	case code == codeInvalidRequest:
		return codeInvalidRecord
	case code == codeUnknownServerError:
		return codeKafkaStorageError
	default:
		return code
	}
}

// retriable reports whether producers send a batch again after a code from produceCode.
func retriable(code int16) bool {
	return code == codeNotLeaderOrFollower || code == codeUnknownTopicOrPartition || code == codeUnknownTopicID || lacksReplicas(code) || code == codeKafkaStorageError
}

func lacksReplicas(code int16) bool {
	return code == codeNotEnoughReplicas || code == codeNotEnoughReplicasAfterAppend
}

// readCode keeps a consumer at its offset after any failure to read. Clients report lost rows, and
// retry other failures. Only an offset outside the log may make them reset their position.
func readCode(err error) int16 {
	if errors.Is(err, context.Canceled) { // a client left or the writer is stopping; storage has not failed
		return codeNotLeaderOrFollower
	}
	if err != nil && topics.Unreadable(err) {
		return codeCorruptMessage
	}
	switch code := errorCode(err); code {
	case codeNone, codeOffsetOutOfRange, codeUnsupportedVersion, codeNotLeaderOrFollower, codeUnknownTopicOrPartition, codeUnknownTopicID, codeTopicAuthorizationFailed:
		return code
	case codeInvalidTopic:
		return codeUnknownTopicOrPartition
	}
	return codeKafkaStorageError
}

func metadataCode(err error) int16 {
	switch code := errorCode(err); code {
	case codeNone, codeUnknownTopicOrPartition, codeUnknownTopicID, codeInvalidTopic, codeTopicAuthorizationFailed, codePolicyViolation:
		return code
	}
	return codeLeaderNotAvailable
}

type kindCode struct {
	kind error
	code int16
}

var groupCodes = []kindCode{
	{membership.ErrRebalancing, codeRebalanceInProgress},
	{membership.ErrMemberIDRequired, codeMemberIDRequired},
	{membership.ErrUnknownMember, codeUnknownMemberID},
	{membership.ErrFenced, codeFencedInstanceID},
	{membership.ErrGeneration, codeIllegalGeneration},
	{membership.ErrProtocol, codeInconsistentGroupProtocol},
	{membership.ErrSessionTimeout, codeInvalidSessionTimeout},
	{membership.ErrName, codeInvalidRequest},
	{membership.ErrBeat, codeInvalidRequest},
	{membership.ErrGroupType, codeGroupIDNotFound},
	{membership.ErrFencedEpoch, codeFencedMemberEpoch},
	{membership.ErrStaleEpoch, codeStaleMemberEpoch},
	{membership.ErrInstanceInUse, codeUnreleasedInstanceID},
	{membership.ErrAssignor, codeUnsupportedAssignor},
	{membership.ErrPattern, codeInvalidRegularExpression},
	{membership.ErrFull, codeGroupMaxSizeReached},
	{groups.ErrNotCoordinator, codeNotCoordinator},
	{errResharded, codeNotCoordinator},
	{broker.ErrStopping, codeNotCoordinator},
	{groups.ErrGroupName, codeInvalidGroupID},
	{groups.ErrNoGroup, codeGroupIDNotFound},
	{groups.ErrGroupNotEmpty, codeNonEmptyGroup},
	{groups.ErrTooManyGroups, codeCoordinatorLoadInProgress},
	{errOffsetsSlow, codeCoordinatorLoadInProgress}, // clients retry, and keep their connection
	{groups.ErrTopicForbidden, codeTopicAuthorizationFailed},
	{groups.ErrCommitVersion, codeUnsupportedVersion},
	{topics.ErrNoTopicID, codeUnknownTopicID},
	{topics.ErrImport, codePolicyViolation},
	{groups.ErrGroupSubscribed, codeGroupSubscribedToTopic},
	{groups.ErrOffsetMetadata, codeOffsetMetadataTooLarge},
	{groups.ErrCommitSize, codeInvalidCommitOffsetSize},
	{groups.ErrGroupUnreadable, codeUnknownServerError},
	{topics.ErrNoTopic, codeUnknownTopicOrPartition},
	{broker.ErrInvalid, codeInvalidRequest},
	{access.ErrForbidden, codeGroupAuthorizationFailed},
	{access.ErrUnauthenticated, codeNotCoordinator},
}

// groupCode returns the code for an error of a group request. Other errors are outages, after
// which clients find the coordinator again and retry.
func groupCode(err error) int16 {
	if err == nil {
		return codeNone
	}
	if code, denied := deniedCode(err); denied {
		return code
	}
	for _, c := range groupCodes {
		if errors.Is(err, c.kind) {
			return c.code
		}
	}
	return codeCoordinatorNotAvailable
}

// offsetCode is partitionCode for a group request.
func offsetCode(err error, results []error, i int) int16 {
	return partitionCode(groupCode(err), results, i)
}

// partitionCode returns the code for the partition at an index of a request, given the code of the
// whole request and the errors of its partitions.
func partitionCode(whole int16, results []error, i int) int16 {
	switch {
	case i >= len(results) || results[i] == nil:
		return whole
	case errors.Is(results[i], transactions.ErrNotAttempted):
		return codeOperationNotAttempted
	case errors.Is(results[i], access.ErrForbidden):
		return codeTopicAuthorizationFailed
	}
	return groupCode(results[i])
}

// errorMessage returns nil for no error. It shortens the text, which may quote a client's long name.
func errorMessage(err error) *string {
	if err == nil {
		return nil
	}
	text := err.Error()
	return new(strings.ToValidUTF8(text[:min(len(text), 500)], "?"))
}

// errorMessage also names the slow dependency after a timeout.
func (c *call) errorMessage(err error) *string { return errorMessage(c.session.ExplainTimeout(err)) }

// report counts a partition's error and returns its code. It logs a fault of the storage, because
// most responses have no field for a message.
func (s *Server) report(key kmsg.Key, topicName string, code int16, err error) int16 {
	if code != codeNone {
		s.stats.errors.add(PartitionError{key.Name(), code})
	}
	if code == codeKafkaStorageError || code == codeUnknownServerError || lacksReplicas(code) || code == codeCorruptMessage {
		s.warn("a Kafka request failed", "request", key.Name(), "topic", topicName, "error", err)
	}
	return code
}
