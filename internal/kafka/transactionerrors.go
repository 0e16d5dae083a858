package kafka

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/transactions"
	"github.com/strandline/strandline/internal/server/access"
)

// notCoordinatorDelay paces a producer while its coordinator's shard has no owner. Java repeats
// FindCoordinator and its request without a backoff, thousands of times per second.
const notCoordinatorDelay = 50 * time.Millisecond

var transactionCodes = []kindCode{
	{access.ErrUnauthenticated, codeNotCoordinator}, // first, because an expired token must not be fatal
	{transactions.ErrIDForbidden, codeTransactionalIDAuthorizationFailed},
	{transactions.ErrNotCoordinator, codeNotCoordinator},
	{transactions.ErrOldConnection, codeNotCoordinator},
	{transactions.ErrID, codeInvalidRequest},
	{transactions.ErrNoID, codeTransactionalIDNotFound},
	{transactions.ErrTimeout, codeInvalidTransactionTimeout},
	{transactions.ErrTooLarge, codePolicyViolation},
	{txn.ErrFenced, codeInvalidProducerEpoch},
	{txn.ErrProducerID, codeInvalidProducerIDMapping},
	{txn.ErrState, codeInvalidTxnState},
	{broker.ErrBusy, codeCoordinatorLoadInProgress},
}

// transactionCode extends groupCode with the codes that every version of a request has.
func transactionCode(err error) int16 {
	for _, c := range transactionCodes {
		if errors.Is(err, c.kind) {
			return c.code
		}
	}
	return groupCode(err)
}

// versionedCode replaces a code with the more precise one that a later version added.
func versionedCode(code int16, key kmsg.Key, version int16) int16 {
	switch {
	case key == kmsg.TxnOffsetCommit:
		if code == codeInvalidTxnState && version >= 4 {
			return codeTransactionAbortable
		}
	case code == codeInvalidProducerEpoch && (version >= 4 || version >= 2 && key != kmsg.InitProducerID):
		return codeProducerFenced
	}
	return code
}

// requestCode returns the code for one version of a producer's request.
//
// Flink logs a fenced commit and continues without its records, but fails on INVALID_PRODUCER_ID_MAPPING.
// Most other clients recover from that code by asking for a new epoch. Java does not
// expect it from TxnOffsetCommit.
func requestCode(err error, key kmsg.Key, version int16) int16 {
	if errors.Is(err, txn.ErrLost) && key != kmsg.TxnOffsetCommit {
		return codeInvalidProducerIDMapping
	}
	return versionedCode(transactionCode(err), key, version)
}

// producerCode returns the code for a transactional producer's request. It logs the causes that
// need an operator, because these responses have no field for a message.
func (c *call) producerCode(req kmsg.Request, id string, err error) int16 {
	if errors.Is(err, transactions.ErrOldConnection) { // a retry on this connection would fail again
		c.conn.closeNow(&closeError{closedStale, err})
	}
	key := kmsg.Key(req.Key())
	code := requestCode(err, key, req.GetVersion())
	switch code {
	case codeNotCoordinator:
		_ = wakeup.Wait(c.conn.reading, notCoordinatorDelay) // a closing connection needs no pacing
	case codeCoordinatorNotAvailable, codeCoordinatorLoadInProgress, codePolicyViolation, codeInvalidRequest, codeUnknownServerError:
		c.conn.server.warn("a Kafka request failed", "request", key.Name(), "transactional_id", id[:min(len(id), txn.MaxID)], "error", err)
	}
	return code
}
