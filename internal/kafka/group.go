package kafka

import (
	"errors"

	"github.com/strandline/strandline/internal/access"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/group"
)

// groupAPIs are the requests of consumer groups.
func groupAPIs() []api {
	return []api{
		serve(2, 8, (*call).offsetCommit),
		serve(1, 7, (*call).offsetFetch),
		serve(0, 3, (*call).findCoordinator),
		serve(0, 7, (*call).joinGroup),
		serve(0, 4, (*call).heartbeat),
		serve(0, 4, (*call).leaveGroup),
		serve(0, 5, (*call).syncGroup),
		serve(0, 5, (*call).describeGroups),
		serve(0, 4, (*call).listGroups),
		serve(0, 2, (*call).deleteGroups),
		serve(0, 0, (*call).offsetDelete),
	}
}

var groupCodes = []struct {
	kind error
	code int16
}{
	{group.ErrRebalancing, codeRebalanceInProgress},
	{group.ErrMemberIDRequired, codeMemberIDRequired},
	{group.ErrUnknownMember, codeUnknownMemberID},
	{group.ErrFenced, codeFencedInstanceID},
	{group.ErrGeneration, codeIllegalGeneration},
	{group.ErrProtocol, codeInconsistentGroupProtocol},
	{group.ErrSessionTimeout, codeInvalidSessionTimeout},
	{group.ErrFull, codeGroupMaxSizeReached},
	{broker.ErrNotCoordinator, codeNotCoordinator},
	{broker.ErrStopping, codeNotCoordinator},
	{broker.ErrGroupName, codeInvalidGroupID},
	{broker.ErrNoGroup, codeGroupIDNotFound},
	{broker.ErrGroupNotEmpty, codeNonEmptyGroup},
	{broker.ErrTooManyGroups, codePolicyViolation},
	{broker.ErrGroupSubscribed, codeGroupSubscribedToTopic},
	{broker.ErrOffsetMetadata, codeOffsetMetadataTooLarge},
	{broker.ErrCommitSize, codeInvalidCommitOffsetSize},
	{broker.ErrGroupUnreadable, codeUnknownServerError},
	{broker.ErrNoTopic, codeUnknownTopicOrPartition},
	{broker.ErrInvalid, codeInvalidRequest},
	{access.ErrForbidden, codeGroupAuthorizationFailed},
	{access.ErrUnauthenticated, codeGroupAuthorizationFailed},
}

// groupCode returns the code for an error of a group request. Other errors are outages, after
// which clients find the coordinator again and retry.
func groupCode(err error) int16 {
	if err == nil {
		return codeNone
	}
	for _, c := range groupCodes {
		if errors.Is(err, c.kind) {
			return c.code
		}
	}
	return codeCoordinatorNotAvailable
}

// offsetCode returns the code for the partition at an index of a request, given the error of the
// whole request and those of its partitions.
func offsetCode(err error, results []error, i int) int16 {
	switch {
	case err != nil:
		return groupCode(err)
	case errors.Is(results[i], access.ErrForbidden):
		return codeTopicAuthorizationFailed
	}
	return groupCode(results[i])
}

func nullAsEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func identity(memberID string, instanceID *string) group.Identity {
	return group.Identity{MemberID: memberID, InstanceID: nullAsEmpty(instanceID)}
}

func instanceOf(m *group.Member) *string {
	if m.InstanceID == "" {
		return nil
	}
	return &m.InstanceID
}
