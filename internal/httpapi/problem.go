package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"syscall"
	"time"

	"github.com/strandline/strandline/catalog"
	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// problem is RFC 9457's body with a stable code.
type problem struct {
	Status int    `json:"status"`
	Code   string `json:"code"`
	Title  string `json:"title"`
	Detail string `json:"detail,omitempty"`
	// Owner is where the stream's shard is served (code not-owner).
	Owner string `json:"owner,omitempty"`
	// First is the first seq that remains (codes trimmed and deleted; lost, where an operator
	// accepted the loss), and From the same as a read's from takes it, with its epoch.
	First *segment.Seq `json:"first,omitempty"`
	From  string       `json:"from,omitempty"`
	// Forked is the first seq that is not the token's history (code forked).
	Forked *segment.Seq `json:"forked,omitempty"`
	// Expect is the sequence that the producer has to go on with (code sequence).
	Expect *uint64 `json:"expect,omitempty"`
	// Current is the stream's last position, or "none" (code condition-failed).
	Current string `json:"current,omitempty"`
	// Durable are the rows of a refused append that are there all the same (codes disk-full and
	// backpressure, of an append without a producer and a key).
	Durable *durable `json:"durable,omitempty"`
	// NotApplied means that the request had no effect (codes lease-lost, rate-limited and ack-overdue).
	NotApplied bool `json:"not_applied,omitempty"`
	// Outage is set while the database is unavailable (code not-ready).
	Outage *health.Outage `json:"outage,omitempty"`
	// Stream is the stream whose append failed, if a request to several streams fails.
	Stream string `json:"stream,omitempty"`
	// Shards and Results are those of a request in which every append failed.
	Shards  uint32         `json:"shards,omitempty"`
	Results []appendResult `json:"results,omitempty"`
	// Result is that of an erasure (code unchecked-rows), and Value is one that it refuses.
	Result *sdk.Erased       `json:"result,omitempty"`
	Value  *sdk.RefusedValue `json:"value,omitempty"`
	// RequestID is the answer's X-Request-Id.
	RequestID string `json:"request_id,omitempty"`
}

// durable are the first rows of an append, and where they stand.
type durable struct {
	Rows  int           `json:"rows"`
	Epoch segment.Epoch `json:"epoch"`
	First segment.Seq   `json:"first"`
	Last  segment.Seq   `json:"last"`
}

// kinds is the table of errors on the wire: the first that matches counts. Codes are
// part of the interface and never change.
var kinds = []struct {
	kind   error
	status int
	code   string
}{
	{access.ErrRevoked, http.StatusUnauthorized, "unauthenticated"},
	{access.ErrUnauthenticated, http.StatusUnauthorized, "unauthenticated"},
	{isolation.ErrIsolated, http.StatusServiceUnavailable, "lease-lost"},
	{access.ErrForbidden, http.StatusForbidden, "forbidden"},
	{access.ErrOverQuota, http.StatusTooManyRequests, broker.CodeOverQuota},
	{broker.ErrBusy, http.StatusServiceUnavailable, "busy"},
	{broker.ErrStopping, http.StatusServiceUnavailable, "closing"},
	{errOverMemoryLimit, http.StatusRequestEntityTooLarge, "too-large"},
	{errBodyTime, http.StatusRequestTimeout, "request-timeout"},
	{errPathChanged, http.StatusBadRequest, "path-changed"},
	{errEncoding, http.StatusUnsupportedMediaType, "unsupported-encoding"},
	{errMedia, http.StatusUnsupportedMediaType, "unsupported-media-type"},
	{errAccept, http.StatusNotAcceptable, "not-acceptable"},
	{broker.ErrCannotDelete, http.StatusNotImplemented, "read-only"},
	{broker.ErrReadOnly, http.StatusNotImplemented, "read-only"},
	{broker.ErrKeyReused, http.StatusConflict, "idempotency-key-reused"},
	{broker.ErrChainEnded, http.StatusGone, "chain-ended"},
	{broker.ErrOpenTransaction, http.StatusConflict, "open-transaction"},
	{txn.ErrNotOpen, http.StatusNotFound, "no-such-transaction"},
	{broker.ErrNoReceipt, http.StatusNotFound, "no-such-receipt"},
	{topics.ErrNoTopic, http.StatusNotFound, "no-such-topic"},
	{broker.ErrNoTopic, http.StatusNotFound, "no-such-topic"},
	{broker.ErrUnchecked, http.StatusConflict, "unchecked-rows"},
	{erasure.ErrTooMany, http.StatusBadRequest, "invalid-request"},
	{topics.ErrTopicExists, http.StatusConflict, "topic-exists"},
	{topics.ErrTopicDeleting, http.StatusConflict, "topic-deleting"},
	{topics.ErrTopicName, http.StatusBadRequest, "invalid-name"},
	{topics.ErrPartitions, http.StatusBadRequest, "invalid-request"},
	{topics.ErrTopicConfig, http.StatusBadRequest, "invalid-request"},
	{topics.ErrImport, http.StatusBadRequest, "invalid-request"},
	{groups.ErrNoGroup, http.StatusNotFound, "no-such-group"},
	{groups.ErrGroupNotEmpty, http.StatusConflict, "group-active"},
	{groups.ErrGroupName, http.StatusBadRequest, "invalid-name"},
	{groups.ErrCommitSize, http.StatusRequestEntityTooLarge, "too-large"},
	{groups.ErrTooManyGroups, http.StatusServiceUnavailable, "busy"},
	{segment.ErrName, http.StatusBadRequest, "invalid-name"},
	{broker.ErrInvalid, http.StatusBadRequest, "invalid-request"},
	{localtier.ErrInvalid, http.StatusBadRequest, "invalid-request"},
	{catalog.ErrNoPosition, http.StatusBadRequest, "invalid-request"},
	{errTooManyRows, http.StatusRequestEntityTooLarge, "too-large"},
	{localtier.ErrTooLarge, http.StatusRequestEntityTooLarge, "too-large"},
	{segment.ErrTooLarge, http.StatusRequestEntityTooLarge, "too-large"},
	{localtier.ErrNotOwner, http.StatusMisdirectedRequest, "not-owner"},
	{errEpochOver, http.StatusServiceUnavailable, "epoch-over"},
	{localtier.ErrDiskFull, http.StatusInsufficientStorage, "disk-full"},
	{localtier.ErrOverdue, http.StatusServiceUnavailable, codeOverdue},
	{localtier.ErrBackpressure, http.StatusServiceUnavailable, "backpressure"},
	{wal.ErrBackpressure, http.StatusServiceUnavailable, "backpressure"},
	{localtier.ErrFenced, http.StatusServiceUnavailable, "fenced"},
	{localtier.ErrLeaseLost, http.StatusServiceUnavailable, "lease-lost"},
	{localtier.ErrClosed, http.StatusServiceUnavailable, "closing"},
	{wal.ErrClosed, http.StatusServiceUnavailable, "closing"},
	{wal.ErrPoisoned, http.StatusServiceUnavailable, "poisoned"},
	{localtier.ErrHalted, http.StatusServiceUnavailable, "halted"},
	{localtier.ErrChainClosed, http.StatusServiceUnavailable, "chain-closed"},
	{localtier.ErrRolledBack, http.StatusServiceUnavailable, "rolled-back"},
	{wal.ErrFull, http.StatusInsufficientStorage, "disk-full"},
	{localtier.ErrCondition, http.StatusPreconditionFailed, "condition-failed"},
	{localtier.ErrSequence, http.StatusConflict, "sequence"},
	{localtier.ErrNoConsumer, http.StatusNotFound, "no-such-consumer"},
	{localtier.ErrTooManyConsumers, http.StatusConflict, "too-many-consumers"},
	{streamops.ErrInvalid, http.StatusBadRequest, "invalid-request"},
	{streamops.ErrProtected, http.StatusConflict, "deletion-protected"},
	{streamops.ErrNoRule, http.StatusNotFound, "no-such-rule"},
	{streamops.ErrNoCursor, http.StatusNotFound, "no-such-consumer"},
	{streamops.ErrReassigned, http.StatusConflict, "reassigned"},
	{streamops.ErrTooManyCursors, http.StatusConflict, "too-many-consumers"},
	{broker.ErrUnpublished, http.StatusConflict, "unpublished-rows"},
	{catalog.ErrForked, http.StatusConflict, "forked"},
	{coldload.ErrTrimmed, http.StatusGone, "trimmed"},
	{coldload.ErrDeleted, http.StatusGone, "deleted"},
	{coldload.ErrLost, http.StatusInternalServerError, "lost"},
	{coldload.ErrCorrupt, http.StatusInternalServerError, "corrupt"},
	{segment.ErrCorrupt, http.StatusInternalServerError, "corrupt"},
	{catalog.ErrCorrupt, http.StatusInternalServerError, "corrupt"},
	{check.ErrNothing, http.StatusNotFound, "nothing-to-explain"},
	{broker.ErrNoStream, http.StatusNotFound, "no-such-stream"},
	{catalog.ErrNotFound, http.StatusNotFound, "no-such-stream"},
	{catalog.ErrBeyondTip, http.StatusConflict, "beyond-tip"},
	{catalog.ErrUnavailable, http.StatusServiceUnavailable, "catalog-unavailable"},
	{catalog.ErrAmbiguous, http.StatusServiceUnavailable, "catalog-unavailable"},
	{catalog.ErrNoSpace, http.StatusInsufficientStorage, "disk-full"},
	{objstore.ErrDenied, http.StatusServiceUnavailable, "store-denied"},
	{objstore.ErrUnavailable, http.StatusServiceUnavailable, "store-unavailable"},
	{objstore.ErrAmbiguous, http.StatusServiceUnavailable, "store-unavailable"},
	{objstore.ErrShort, http.StatusServiceUnavailable, "store-unavailable"},
	{context.DeadlineExceeded, http.StatusServiceUnavailable, "timeout"},
	{context.Canceled, http.StatusServiceUnavailable, "cancelled"},
	{syscall.EIO, http.StatusServiceUnavailable, "disk-error"},
}

const codeOverdue = "ack-overdue"

// The faults that this package finds itself.
var (
	errTooManyRows = errors.New("too many rows")
	errEpochOver   = errors.New("the epoch has ended")
	errMedia       = errors.New("unsupported content type")
	errAccept      = errors.New("no acceptable response type")
)

// problemOf maps an error onto its answer.
func problemOf(err error) problem {
	if failed, ok := errors.AsType[*broker.UnreachableError](err); ok {
		return unreachableProblem(failed)
	}
	if refused, ok := errors.AsType[*ownerRefusal](err); ok {
		return refused.problem
	}
	var tooLarge *http.MaxBytesError
	if errors.As(err, &tooLarge) {
		return problem{
			Status: http.StatusRequestEntityTooLarge, Code: "too-large", Title: "body too large",
			Detail: "a request is limited to " + strconv.FormatInt(tooLarge.Limit, 10) + " bytes; split its contents across several requests",
		}
	}
	p := problem{Status: http.StatusInternalServerError, Code: "internal", Title: "internal error", Detail: err.Error()}
	var over *localtier.EpochError
	if errors.As(err, &over) {
		err = errors.Join(errEpochOver, err)
	}
	for _, k := range kinds {
		if errors.Is(err, k.kind) {
			p.Status, p.Code, p.Title = k.status, k.code, k.kind.Error()
			break
		}
	}
	p.NotApplied = p.Code == broker.CodeOverQuota || p.Code == codeOverdue // released clients then retry any append
	var notOwner *localtier.NotOwnerError
	if errors.As(err, &notOwner) {
		p.Owner = notOwner.Owner
	}
	var forked *catalog.ForkedError
	if errors.As(err, &forked) {
		p.Forked = &forked.Forked
		if forked.From != (segment.Pos{}) {
			p.From = forked.From.String()
		}
	}
	var sequence *localtier.SequenceError
	if errors.As(err, &sequence) {
		p.Expect = &sequence.Expect
	}
	var condition *localtier.ConditionError
	if errors.As(err, &condition) {
		p.Current = condition.Current
	}
	var half *localtier.PartialError
	if errors.As(err, &half) {
		p.Durable = &durable{half.Durable, half.Epoch, half.First, half.Last}
	}
	if left := firstLeft(err); left != (segment.Pos{}) {
		p.First, p.From = &left.Seq, left.String()
	}
	p.addErasure(err)
	return p
}

// unreachableProblem reuses a code: released clients retry lease-lost for a limited time and treat
// its outcome as unknown. They would retry a new code forever.
func unreachableProblem(e *broker.UnreachableError) problem {
	p := problem{Status: http.StatusServiceUnavailable, Code: "lease-lost", Title: "the shard's owner is unavailable", Detail: e.Error(), Owner: e.Owner}
	p.NotApplied = e.Undelivered
	if e.Redirect {
		p.Status, p.Code = http.StatusMisdirectedRequest, "not-owner"
	}
	return p
}

// firstLeft is the first position that remains, if what was asked for was given up: by a
// trim, or as lost. Zero: it was not.
func firstLeft(err error) segment.Pos {
	var read *coldload.ReadError
	var scan *coldload.ScanError
	switch {
	case errors.As(err, &read):
		return read.First
	case errors.As(err, &scan) && scan.First != 0:
		return segment.Pos{Epoch: scan.Chain.Epoch, Seq: scan.First}
	}
	return segment.Pos{}
}

// problemFor is problemOf for the failure of a request, which may have waited for a slow dependency.
func (s *server) problemFor(err error) problem { return problemOf(s.Broker.ExplainTimeout(err)) }

func (s *server) fail(w http.ResponseWriter, r *http.Request, err error) {
	if retriedElsewhere(w, err) {
		return
	}
	p := s.problemFor(err)
	if p.Code == "cancelled" && endedByIsolation(r.Context()) {
		p = isolatedProblem()
	}
	if p.Code == "rolled-back" && s.Broker.Role() == broker.RoleCommand && r.Method != http.MethodGet {
		p.Status = http.StatusConflict // only a server can recover while its client waits
	}
	s.offerForwarding(w, &p)
	s.log(w, r, p, err)
	switch p.Status {
	case http.StatusServiceUnavailable, http.StatusInsufficientStorage, http.StatusTooManyRequests:
		w.Header().Set("Retry-After", strconv.Itoa(int(retryAfter(err)/time.Second)))
	case http.StatusRequestTimeout:
		w.Header().Set("Connection", "close") // the rest of the body may still come
	}
	if errors.Is(err, errEncoding) {
		w.Header().Set("Accept-Encoding", encodings)
	}
	writeProblem(w, p)
}

// log tells an operator what is nobody else's to mend. A client that went away is no fault.
func (s *server) log(w http.ResponseWriter, r *http.Request, p problem, err error) {
	if p.Status == http.StatusInternalServerError && r.Context().Err() == nil {
		s.Logger.Error("request failed", "method", r.Method, "path", r.URL.Path, "request_id", requestID(w), "code", p.Code, "err", err)
	}
}

// retryAfter is in whole seconds.
func retryAfter(err error) time.Duration {
	after := time.Second
	var b *localtier.BackpressureError
	if errors.As(err, &b) {
		after = max(after, b.RetryAfter)
	}
	var over *localtier.EpochError
	if errors.As(err, &over) {
		after = max(after, over.RetryAfter)
	}
	if quota, ok := errors.AsType[*access.QuotaError](err); ok {
		after = max(after, quota.RetryAfter)
	}
	if refused, ok := errors.AsType[*broker.OwnerError](err); ok {
		after = max(after, refused.RetryAfter)
	}
	return (after + time.Second - 1).Truncate(time.Second)
}

func writeProblem(w http.ResponseWriter, p problem) {
	p.RequestID = requestID(w)
	text, err := json.Marshal(p)
	if err != nil { // strings and numbers only
		panic(err)
	}
	text = append(text, '\n')
	w.Header().Set("Content-Type", "application/problem+json")
	// Whole as soon as it is flushed: a sender that is let come to it (linger) waits for no more.
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(p.Status)
	_, _ = w.Write(text) // a client that went away is not our fault
}
