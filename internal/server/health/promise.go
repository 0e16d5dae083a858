package health

import (
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// oneDirectoryNote is all that status says about a deployment without a second place for its rows.
const oneDirectoryNote = "Everything is stored in one directory, so losing its disk loses the data (see docs/guides/production.md)."

// Promise says whether anything weakens the promise with which docs/guarantees.md opens. A new
// deployment meets it. An unmet condition is not a problem, because an operator may choose less.
type Promise struct {
	Met   bool             `json:"met"`
	Unmet []UnmetCondition `json:"unmet"`
	// Note is set if the deployment has only one disk.
	Note string `json:"note,omitempty"`
}

// Condition is the stable name of something that an operator can switch off.
type Condition string

const (
	conditionAutomatic  Condition = "automatic-writers"
	conditionMinAck     Condition = "min-ack"
	conditionDefaultAck Condition = "default-ack"
)

// UnmetCondition is a condition with its remedy.
type UnmetCondition struct {
	Condition Condition `json:"condition"`
	Problem
}

func (st *Status) promise() *Promise {
	p := &Promise{Unmet: []UnmetCondition{}}
	add := func(c Condition, what, next string) {
		p.Unmet = append(p.Unmet, UnmetCondition{c, Problem{what, next}})
	}

	if len(st.staticShards) > 0 {
		add(conditionAutomatic, fmt.Sprintf("The writer of %s is static, so no other takes over if it fails.", ShardList(st.staticShards)),
			"Restart it without --shards, --shard-index, --shard-count and --steal.")
	}
	if st.layout == acklevel.Database && st.MinAck == acklevel.Local {
		add(conditionMinAck, "There is no minimum acknowledgement, so a lost disk can lose the rows of a client that asks for local.", st.minAckRemedy())
	}
	if st.layout == acklevel.OneDirectory {
		p.Note = oneDirectoryNote
	} else if local := st.localByDefault(); len(local) > 0 {
		add(conditionDefaultAck, fmt.Sprintf("The writer of %s acknowledges rows that are only on its own disk.", ShardList(local)), st.defaultAckRemedy())
	}
	p.Met = len(p.Unmet) == 0
	return p
}

// localByDefault returns the shards whose writers have reported the default acknowledgement local.
func (st *Status) localByDefault() (shards []segment.Shard) {
	for i := range st.Shards {
		if st.Shards[i].DefaultAck == localtier.AckLocal {
			shards = append(shards, st.Shards[i].Shard)
		}
	}
	return shards
}

func (st *Status) mirroring() bool { return st.Mirror != nil && st.Mirror.Enabled }

func (st *Status) minAckRemedy() string {
	switch {
	case st.chosen == acklevel.Choices{}:
		return "Upgrade every process, then run: strandline upgrade"
	case st.mirroring():
		return "Run: strandline min-ack mirrored"
	}
	return "Run: strandline mirror enable --min-ack mirrored (or strandline min-ack shared)"
}

func (st *Status) defaultAckRemedy() string {
	if st.layout != acklevel.Database {
		return "Start it without --ack local, and with a bucket outside its --dir."
	}
	if st.mirroring() {
		return "Start it without --ack local."
	}
	return "Mirroring is off. Run strandline mirror enable, and remove the writer's --ack local if it has one."
}

// String is the promise's paragraph in status. It is empty for a default deployment with two places for its rows.
func (p *Promise) String() string {
	var b strings.Builder
	if p.Note != "" {
		fmt.Fprintln(&b, p.Note)
	}
	if !p.Met {
		fmt.Fprintln(&b, "These settings weaken the durability promise (docs/guarantees.md):")
	}
	for _, c := range p.Unmet {
		fmt.Fprintf(&b, "  - %s\n    %s\n", c.What, c.Next)
	}
	return b.String()
}
