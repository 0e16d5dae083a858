package logcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// Progress is the state of a topic's copy.
type Progress struct {
	Topic          string
	Partitions     []Position
	Records, Bytes int64 // acknowledged to this Copier
	Retrying       error // a current failure that is being retried
	Err            error // why the topic has stopped
	// Waiting has an error for each partition for which the source returns nothing.
	Waiting []error
	// CheckFetches grows while a comparison makes progress.
	CheckFetches int64
	Source       string // as in importwire.State
	Checkpoint   importwire.Checkpoint
	Coverage     Coverage
}

// Coverage divides the offsets of a topic after Finish.
type Coverage struct {
	Compared        int64 // read from both clusters by Finish
	CheckedEarlier  int64 // before those; their holes were checked during the copy
	DeletedInTarget int64 // before both; only the source still has them
}

// Position is the state of a partition's copy.
type Position struct {
	Known  bool  // false until the seam has been checked
	Start  int64 // the source's log start
	Copied int64 // the target's end
	End    int64 // the source's last stable offset
	// Unchecked counts the copied offsets that await the first check of holes.
	Unchecked int64
}

// Left returns the number of offsets that are known to need copying.
func (p Progress) Left() (offsets int64) {
	for _, at := range p.Partitions {
		offsets += max(at.End-max(at.Copied, at.Start), 0)
	}
	return offsets
}

// CaughtUp reports whether the target has all that the source last reported, and its history is checked.
func (p Progress) CaughtUp() bool {
	return !slices.ContainsFunc(p.Partitions, func(at Position) bool { return !at.Known || at.Copied < at.End || at.Unchecked > 0 })
}

// Progress returns the topics sorted by name. It makes no request.
func (c *Copier) Progress() []Progress {
	var all []Progress
	for _, t := range c.listTopics() {
		all = append(all, t.progress())
	}
	return all
}

func (t *topicCopy) progress() Progress {
	spec := t.config()
	out := Progress{Topic: t.name, Source: spec.State.Source}
	if err := context.Cause(t.ctx); !errors.Is(err, context.Canceled) {
		out.Err = err
	}
	var all []status
	for i, p := range t.listPartitions() {
		st := p.status()
		all = append(all, st)
		if !st.historyChecked {
			st.Unchecked = st.Copied - st.checked()
		}
		out.CheckFetches += st.checkFetches
		out.Coverage.Compared += st.coverage.Compared
		out.Coverage.CheckedEarlier += st.coverage.CheckedEarlier
		out.Coverage.DeletedInTarget += st.coverage.DeletedInTarget
		if st.waiting != nil && t.ctx.Err() == nil {
			out.Waiting = append(out.Waiting, fmt.Errorf("partition %d: %w", i, st.waiting))
			st.retrying = cmp.Or(st.retrying, st.waiting)
		}
		out.Partitions = append(out.Partitions, st.Position)
		out.Records, out.Bytes = out.Records+st.records, out.Bytes+st.bytes
		if st.retrying == nil && st.needsTrim() {
			st.retrying = st.trimErr
		}
		if st.retrying != nil && out.Retrying == nil && t.ctx.Err() == nil {
			out.Retrying = fmt.Errorf("partition %d: %w", i, st.retrying)
		}
	}
	out.Checkpoint = nextCheckpoint(spec.Checkpoint, all)
	return out
}
