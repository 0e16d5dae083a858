package health

import (
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/state/formatlevel"
	"github.com/strandline/strandline/internal/state/lostcommits"
	"github.com/strandline/strandline/internal/state/minack"
)

// Promise says whether the deployment meets the conditions with which docs/guarantees.md opens.
// An unmet condition is not a problem, because an operator may choose a cheaper configuration.
type Promise struct {
	Met   bool             `json:"met"`
	Unmet []UnmetCondition `json:"unmet"`
}

// Condition is the stable name of one of the promise's conditions.
type Condition string

const (
	conditionAutomatic Condition = "automatic-writers"
	conditionMinAck    Condition = "min-ack"
	conditionNotForced Condition = "no-forced-deletes"
	conditionLevel     Condition = "format-level"
	conditionLossless  Condition = "lossless-failover"
	conditionNoLoss    Condition = "no-lost-commits"
)

// UnmetCondition is a condition with its remedy.
type UnmetCondition struct {
	Condition Condition `json:"condition"`
	Problem
}

func (st *Status) promise() *Promise {
	unmet := []UnmetCondition{}
	add := func(c Condition, what, next string) { unmet = append(unmet, UnmetCondition{c, Problem{what, next}}) }

	automatic := st.automaticRemedy()
	switch {
	case len(st.staticShards) > 0:
		add(conditionAutomatic, fmt.Sprintf("The writer of %s is not automatic.", ShardList(st.staticShards)), automatic)
	case len(st.Members) == 0 && st.CommitsStalled():
		add(conditionAutomatic, "It is unknown whether the writers are automatic.", "Restore the standby, then run: strandline status")
	case len(st.Members) == 0:
		add(conditionAutomatic, "No automatic writer is running.", automatic)
	}
	if st.MinAck == minack.Local {
		add(conditionMinAck, "There is no minimum acknowledgement, so a lost disk can lose acknowledged rows.", st.minAckRemedy())
	}
	if len(st.ForcedDeletes) > 0 {
		add(conditionNotForced, "A forced delete is pending.", "Let the writers complete it, and avoid rm --force.")
	}
	if st.level < formatlevel.Release05 {
		add(conditionLevel, "Release 0.4.0 can still use this deployment.", "Upgrade every process, then run: strandline upgrade")
	}
	if st.canFailOver && st.CatalogFailover != lostcommits.Lossless {
		add(conditionLossless, "PostgreSQL's failovers are not declared lossless, so one can skip offsets and fail transactions.",
			"Set up synchronous replication (see docs/guides/production.md), then run: strandline catalog-failover lossless")
	}
	if st.LostCommits != nil {
		add(conditionNoLoss, "The database has lost commits that it had acknowledged.", "Repair its replication, then run: "+dismissLoss)
	}
	return &Promise{Met: len(unmet) == 0, Unmet: unmet}
}

// automaticRemedy allows for up, which the catalog cannot tell from a static writer. Its user cannot just start a writer.
func (st *Status) automaticRemedy() string {
	switch {
	case len(st.Members) > 0:
		return "For every writer, run: strandline writer --shards auto"
	case st.canFailOver:
		return "Replace strandline up or the static writers with an auditor and writers that have --shards auto (see docs/guides/production.md)."
	}
	return "This is normal for strandline up on one machine. For automatic failover, see docs/guides/production.md."
}

func (st *Status) minAckRemedy() string {
	if st.Mirror != nil && st.Mirror.Enabled {
		return "Run: strandline min-ack mirrored"
	}
	if st.canFailOver {
		return "Run: strandline mirror enable --min-ack mirrored (or strandline min-ack shared)"
	}
	return "Run: strandline min-ack shared"
}

// String is the promise's paragraph in status.
func (p *Promise) String() string {
	if p.Met {
		return "The deployment meets the conditions of the durability promise (docs/guarantees.md).\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "The durability promise (docs/guarantees.md) has %s:\n", printable.Count(len(p.Unmet), "unmet condition"))
	for _, c := range p.Unmet {
		fmt.Fprintf(&b, "  - %s\n    %s\n", c.What, c.Next)
	}
	return b.String()
}
