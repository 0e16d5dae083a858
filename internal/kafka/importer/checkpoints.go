package importer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

const (
	// checkpointTicks pass between the checkpoints of a busy source. Each costs the target a journal
	// entry, and makes it reopen the topic's partitions.
	checkpointTicks = 60
	// checkpointTimeout keeps an unreachable target from delaying progress reports and the exit.
	checkpointTimeout = 10 * time.Second
	// checkpointBytes keeps a request within the limits of the smallest writer.
	checkpointBytes = 96 << 10
)

// checkpoints saves in the target how far holes are checked. A failure costs only time, because the
// next run compares all that follows the last checkpoint. The values are those of importwire.CheckpointConfig.
type checkpoints struct {
	mu          sync.Mutex
	saved, seen map[string]string
	savedAt     time.Time
}

// noteStored records the checkpoint that a topic has in the target when its copy starts.
func (c *checkpoints) noteStored(name string, stored importwire.Checkpoint) {
	if len(stored.Offsets) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.saved[name] = stored.String()
}

// needsSaving is also true for a checkpoint that a loss in the target has moved back to 0. The caller holds the lock.
func (c *checkpoints) needsSaving(name string, next importwire.Checkpoint) bool {
	saved, exists := c.saved[name]
	if !exists {
		return slices.ContainsFunc(next.Offsets, func(offset int64) bool { return offset > 0 })
	}
	return len(next.Offsets) > 0 && next.String() != saved
}

// unsavedCheckpoints returns the values that have changed, and the edits that save them. The caller holds the lock.
func (r *run) unsavedCheckpoints() (map[string]string, map[string]edit) {
	values, edits := map[string]string{}, map[string]edit{}
	for _, p := range r.copier.Progress() {
		if p.Err != nil || !r.checkpoints.needsSaving(p.Topic, p.Checkpoint) {
			continue
		}
		value := p.Checkpoint.String()
		values[p.Topic] = value
		edits[p.Topic] = edit{
			state:    importwire.State{Phase: importwire.Copying, Source: p.Source},
			settings: []setting{{name: importwire.CheckpointConfig, value: value}},
		}
	}
	return values, edits
}

// checkpointsAreDue also reports true when the source has become idle, because Finish is then likely to follow.
func (r *run) checkpointsAreDue() bool {
	c := &r.checkpoints
	c.mu.Lock()
	defer c.mu.Unlock()
	values, _ := r.unsavedCheckpoints()
	idle := maps.Equal(values, c.seen)
	c.seen = values
	return idle || time.Since(c.savedAt) >= checkpointTicks*r.Tick
}

// saveCheckpoints also works after an interruption.
func (r *run) saveCheckpoints(ctx context.Context) {
	c := &r.checkpoints
	c.mu.Lock()
	defer c.mu.Unlock()
	c.savedAt = time.Now()
	values, edits := r.unsavedCheckpoints()
	for _, names := range checkpointPages(values) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkpointTimeout)
		outcomes := r.target.alteration(edits, store).run(ctx, r.target.cluster, names)
		timedOut := ctx.Err() != nil
		cancel()
		for name, outcome := range outcomes {
			switch {
			case outcome.err == nil:
				c.saved[name] = values[name]
			case errors.Is(outcome.err, kerr.InvalidConfig):
				r.report(Warning, "", "the target cannot store how far the copy is verified, so --finish will compare whole topics; upgrade its writers to shorten that pause")
			case Temporary(outcome.err): // the copier reports a topic that refuses the import
				r.report(Warning, "", "could not store how far the copy is verified, so --finish may take longer: "+outcome.err.Error())
			}
		}
		if timedOut {
			return
		}
	}
}

// checkpointPages divides the topics among requests.
func checkpointPages(values map[string]string) (pages [][]string) {
	var page []string
	size := 0
	for _, name := range sortedKeys(values) {
		full := len(page) == pageSize || size+len(values[name]) > checkpointBytes
		if full && len(page) > 0 {
			pages = append(pages, page)
			page, size = nil, 0
		}
		page = append(page, name)
		size += len(values[name])
	}
	return append(pages, page)
}
