package logcopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Progress is the state of a topic's copy.
type Progress struct {
	Topic          string
	Partitions     []Position
	Records, Bytes int64 // acknowledged to this Copier
	Retrying       error // a current failure that is being retried
	Err            error // why the topic has stopped
}

// Position is the state of a partition's copy.
type Position struct {
	Known  bool  // false until the seam has been checked
	Start  int64 // the source's log start
	Copied int64 // the target's end
	End    int64 // the source's last stable offset
}

// Left returns the number of offsets that are known to need copying.
func (p Progress) Left() (offsets int64) {
	for _, at := range p.Partitions {
		offsets += max(at.End-max(at.Copied, at.Start), 0)
	}
	return offsets
}

// CaughtUp reports whether the target has all that the source last reported.
func (p Progress) CaughtUp() bool {
	return !slices.ContainsFunc(p.Partitions, func(at Position) bool { return !at.Known || at.Copied < at.End })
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
	out := Progress{Topic: t.name}
	if err := context.Cause(t.ctx); !errors.Is(err, context.Canceled) {
		out.Err = err
	}
	for i, p := range t.listPartitions() {
		st := p.status()
		out.Partitions = append(out.Partitions, st.Position)
		out.Records, out.Bytes = out.Records+st.records, out.Bytes+st.bytes
		if st.retrying == nil && st.needsTrim() {
			st.retrying = st.trimErr
		}
		if st.retrying != nil && out.Retrying == nil && t.ctx.Err() == nil {
			out.Retrying = fmt.Errorf("partition %d: %w", i, st.retrying)
		}
	}
	return out
}
