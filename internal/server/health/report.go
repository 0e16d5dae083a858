package health

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
)

// Report is a status with its verdict. It is the response of GET /v1/status.
type Report struct {
	*Status
	// Problems is empty if the deployment is healthy.
	Problems []Problem `json:"problems"`
	// Promise is nil if the status is incomplete.
	Promise *Promise `json:"promise,omitempty"`
	// Server is the process that made the report, if it has an address.
	Server *Server `json:"server,omitempty"`
	// Audit and Activity are set if this process runs an auditor.
	Audit    *auditor.Summary `json:"auditor,omitempty"`
	Activity []Activity       `json:"activity,omitempty"`
	// DeletionPaused is why that auditor deletes nothing.
	DeletionPaused string `json:"deletion_paused,omitempty"`
	// ListedStreams counts the streams for the verdict, including those without an uploaded row. It is 0 if unknown.
	ListedStreams int64 `json:"-"`
}

// Server lets a client behind a load balancer tell the processes apart.
type Server struct {
	Address string `json:"address"`
	// Problems are those of the report that only this process can see.
	Problems []Problem `json:"problems,omitempty"`
}

// Activity is a piece of an auditor's recent work.
type Activity struct {
	Time time.Time `json:"time"`
	Text string    `json:"text"`
	// Auditor is the ID of the auditor. It is empty in a process's own status.
	Auditor string `json:"auditor,omitempty"`
}

// Process supplies what only a running process knows. Every field may be nil.
type Process struct {
	Address func() string
	Shards  func() []localtier.ShardStatus
	Outage  func() *localtier.Outage
	Entry   func() KafkaEntry
	// Left finds unpublished rows on its disk of shards that it does not serve.
	Left func(context.Context) ([]node.LeftShard, error)
	// RewritingHeld returns why compaction is paused, or "".
	RewritingHeld func() string
	Audit         func() (*auditor.Summary, []Activity)
	Requests      *RequestMeter
}

// Report completes a status and judges it. notReady is the process's readiness error, or nil.
func (p Process) Report(ctx context.Context, st *Status, notReady error) (_ *Report, err error) {
	st.fromServer = p.Address != nil
	st.adoptWritersStall()
	if p.Left != nil && st.Incomplete == nil {
		st.Left, err = p.Left(ctx)
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		st.Incomplete, err = &Incomplete{Reason: errOutOfTime.Error(), CatalogResponds: true}, nil
	}
	out := &Report{Status: st}
	if st.Incomplete == nil {
		out.Promise = st.promise()
	}
	if p.Audit != nil {
		out.Audit, out.Activity = p.Audit()
	}
	st.mergeStalls(out.Audit)
	if st.writesWait() {
		st.dropStallEffects()
	}
	st.dropCatchUp()
	st.clearRunningWriters()
	out.Problems = append([]Problem{}, st.problems()...)
	shared := len(out.Problems)
	out.Problems = append(out.Problems, st.quarantineProblems()...)
	add := func(what, next string) { out.Problems = append(out.Problems, Problem{what, next}) }
	if notReady != nil && !st.CommitsStalled() && !st.Outage.Explains(notReady) {
		add("This server is not ready: "+notReady.Error(), checkReadiness)
	}
	if p.RewritingHeld != nil {
		if st.RewritingHeld = p.RewritingHeld(); st.RewritingHeld != "" {
			add("Compaction is paused: "+st.RewritingHeld, "Free disk space, then run: strandline status")
		}
	}
	if len(st.Left) > 0 {
		add("This disk has unpublished rows of "+printable.Count(len(st.Left), "shard")+" that this writer does not serve.", "Follow the instructions in this writer's log.")
	}
	if out.DeletionPaused = pauseReason(out.Audit); out.DeletionPaused != "" && !st.inOutage() {
		add("Deletion is paused: "+out.DeletionPaused, "Check the auditor's log, then run: strandline doctor")
	}
	if p.Address != nil {
		out.Server = &Server{p.Address(), out.Problems[shared:]}
	}
	return out, err
}

// AddObjects is CountObjects for a status that has been judged already.
func (st *Report) AddObjects(ctx context.Context, n *node.Node) error {
	if st.Incomplete != nil {
		return nil
	}
	err := st.CountObjects(ctx, n)
	st.Problems = append(st.Problems, st.incompleteProblems()...)
	return err
}

// TokenError means that a writer refused a query for lack of a valid token.
type TokenError struct{ Cause error }

func (e TokenError) Error() string { return e.Cause.Error() }
func (e TokenError) Unwrap() error { return e.Cause }

// AddSilent records a writer that could not be queried.
func (st *Status) AddSilent(address string, err error) {
	if st.Silent == nil {
		st.Silent = map[string]string{}
	}
	st.Silent[address] = err.Error()
	if errors.As(err, &TokenError{}) {
		st.needToken = append(st.needToken, address)
	}
}
