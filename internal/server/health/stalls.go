package health

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	stallCheckEvery = 5 * time.Second
	// stallRecordLife is how long status trusts a record that its process no longer refreshes.
	stallRecordLife = 30 * time.Second
	// maxStallReason keeps a record within the catalog's size limit.
	maxStallReason = 500
)

// Stall is work that has made no progress for a minute: an auditor's duty, or publishing some shards.
type Stall struct {
	Duty   string          `json:"duty,omitempty"`
	Shards []segment.Shard `json:"shards,omitempty"`
	Reason string          `json:"reason"`
}

// shardStalls combines the shards, so that an outage of many stays readable.
func shardStalls(shards []Shard) []Stall {
	var all Stall
	for i := range shards {
		s := &shards[i]
		why := s.Stalled
		if s.State == localtier.StateHalted {
			why = cmp.Or(s.LastError, string(s.State))
		}
		if why != "" {
			all.Shards, all.Reason = append(all.Shards, s.Shard), cmp.Or(all.Reason, why)
		}
	}
	if all.Shards == nil {
		return nil
	}
	return []Stall{all}
}

func dutyStalls(sum *auditor.Summary) (out []Stall) {
	for _, duty := range sorted(sum.Duties) {
		if why := sum.Duties[duty].Stalled; why != "" {
			out = append(out, Stall{Duty: duty, Reason: why})
		}
	}
	return out
}

// StallReporter keeps a record of a process's stalls in the catalog, for the status of other
// processes. It makes no request while there is none. It also logs slow dependencies.
type StallReporter struct {
	State  catalog.StateStore
	Logger *slog.Logger
	// Shards and Auditor are nil if the process has none.
	Shards  func() []localtier.ShardStatus
	Auditor *auditor.Auditor
	// Node is nil if its latency is not to be logged.
	Node *node.Node
}

// Run reports until ctx ends, and returns nil.
func (r StallReporter) Run(ctx context.Context) error {
	key, stored := statetable.Stalls+uuid.NewString(), false
	logged, slow := 0, slownessLog{}
	wakeup.Poll{Every: stallCheckEvery, FixedRate: true}.Repeat(ctx, func() {
		if r.Node != nil {
			slow.update(r.Logger, DependenciesOf(r.Node))
		}
		stalls := r.sample()
		if len(stalls) > logged {
			for _, s := range stalls {
				r.Logger.Warn("background work has stalled", "problem", s.problem().What)
			}
		}
		if logged = len(stalls); logged > 0 || stored {
			err := r.store(ctx, key, stalls, stallCheckEvery)
			stored = logged > 0 || err != nil
		}
	})
	if stored {
		_ = r.store(context.WithoutCancel(ctx), key, nil, time.Second) // otherwise it expires
	}
	return nil
}

func (r StallReporter) sample() (stalls []Stall) {
	if r.Shards != nil {
		stalls = shardStalls(ShardsOf(r.Shards()))
	}
	if r.Auditor != nil {
		sum := r.Auditor.Summary()
		stalls = append(stalls, dutyStalls(&sum)...)
	}
	for i := range stalls {
		stalls[i].Reason = fmt.Sprintf("%.*s", maxStallReason, stalls[i].Reason)
	}
	return stalls
}

// store replaces or deletes this process's record, and deletes those of dead processes.
func (r StallReporter) store(ctx context.Context, key string, stalls []Stall, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	own := catalog.StateChange{Key: key, Expect: catalog.AnyVersion, Delete: len(stalls) == 0}
	if !own.Delete {
		own.Value, _ = json.Marshal(stalls) // no field can fail to encode
	}
	if _, err := r.State.UpdateState(ctx, own); err != nil {
		return err
	}
	page, err := r.State.ListState(ctx, statetable.Stalls, "", 0)
	for _, other := range page.Records {
		if err == nil && page.Now.Sub(other.Updated) > stallRecordLife {
			_, err = r.State.UpdateState(ctx, catalog.StateChange{Key: other.Key, Expect: other.Version, Delete: true})
		}
	}
	return err
}

// readStalls returns the stalls that running processes have recorded.
func readStalls(ctx context.Context, state catalog.StateStore, now time.Time) (out []Stall, _ error) {
	records, err := catalog.AllState(ctx, state, statetable.Stalls)
	for _, r := range records {
		var stalls []Stall
		if now.Sub(r.Updated) <= stallRecordLife && json.Unmarshal(r.Value, &stalls) == nil {
			out = append(out, stalls...)
		}
	}
	return out, err
}

// mergeStalls prefers what the processes have just reported to their records in the catalog.
func (st *Status) mergeStalls(own *auditor.Summary) {
	var stalls []Stall
	if own != nil {
		stalls = dutyStalls(own)
	}
	for _, s := range st.Stalls {
		s.Shards = slices.DeleteFunc(s.Shards, func(n segment.Shard) bool {
			return slices.ContainsFunc(st.Shards, func(x Shard) bool { return x.Shard == n })
		})
		if len(s.Shards) > 0 || s.Duty != "" && !slices.ContainsFunc(stalls, func(x Stall) bool { return x.Duty == s.Duty }) {
			stalls = append(stalls, s)
		}
	}
	running := slices.DeleteFunc(slices.Clone(st.Shards), func(s Shard) bool { return s.State == localtier.StateHalted }) // see shardProblems
	st.Stalls = append(shardStalls(running), stalls...)
}

func (st *Status) stallProblems() (out []Problem) {
	stalls, waiting := splitByCatalog(st.Stalls)
	if len(waiting) > 0 {
		out = append(out, Problem{
			fmt.Sprintf("%d background jobs have not succeeded since the catalog was unavailable: %s", len(waiting), waiting[0].Reason),
			"After a database outage, they resume by themselves. If this lasts, check the auditor's connection to the catalog.",
		})
	}
	for _, s := range stalls {
		if namesKeptSlot(s.Reason) && namesKeptSlot(st.Markers[s.Duty].LastError) {
			continue // auditorProblems reports it
		}
		out = append(out, s.problem())
	}
	return out
}

// splitByCatalog separates the jobs that could not use the catalog. A single one may have a fault of its own.
func splitByCatalog(all []Stall) (others, waiting []Stall) {
	for _, s := range all {
		if s.Duty != "" && strings.Contains(s.Reason, catalog.ErrUnavailable.Error()) {
			waiting = append(waiting, s)
		} else {
			others = append(others, s)
		}
	}
	if len(waiting) < 2 {
		return all, nil
	}
	return others, waiting
}

func (s Stall) problem() Problem {
	if namesKeptSlot(s.Reason) {
		return keptSlotProblem(s.Reason)
	}
	if s.Duty != "" {
		return Problem{fmt.Sprintf("The %s job is making no progress: %s", s.Duty, s.Reason), "Check the auditor's log, then run: strandline doctor"}
	}
	return Problem{
		fmt.Sprintf("The writer of %s cannot publish rows: %s", ShardList(s.Shards), s.Reason),
		"Keep the writer's disk. Check its log, then run: strandline doctor",
	}
}
