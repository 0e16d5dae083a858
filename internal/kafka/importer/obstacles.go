package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/segment"
)

// wholeImport takes the place of a topic's name for an obstacle that belongs to no topic.
const wholeImport = ""

// dryRun collects everything that would stop an import. A plan drops a topic at its first problem, so
// the checks here also cover the topics that the plan has dropped.
type dryRun struct {
	*run
	planned   plan
	finishing bool
	obstacles map[string][]error
}

// add ignores nil, and an obstacle that another check has found.
func (d *dryRun) add(name string, err error) {
	if err == nil {
		return
	}
	known := slices.ContainsFunc(d.obstacles[name], func(other error) bool { return other.Error() == err.Error() })
	if !known {
		d.obstacles[name] = append(d.obstacles[name], err)
	}
}

func (d *dryRun) addAll(found problems) {
	for name, err := range found {
		d.add(name, err)
	}
}

// addForFinish adds an obstacle that stops only --finish.
func (d *dryRun) addForFinish(name string, err error) {
	if d.finishing {
		d.add(name, err)
	} else if err != nil {
		d.report(Warning, name, "--finish would refuse: "+err.Error())
	}
}

// reportObstacles reports those of one topic, or of wholeImport. It returns a permanent one if there is any.
func (d *dryRun) reportObstacles(name string) (worst error) {
	for _, err := range d.obstacles[name] {
		d.report(Failed, name, err.Error())
		if worst == nil || Temporary(worst) {
			worst = err
		}
	}
	return worst
}

// checkDropped runs the plan's later checks for the topics that failed an earlier one.
func (d *dryRun) checkDropped(ctx context.Context) {
	existing, started := plan{topicSet{}, problems{}}, map[string]edit{}
	for _, name := range sortedKeys(d.described) {
		t, problem := d.described[name], d.planned.problems[name]
		if problem == nil || Temporary(problem) {
			continue
		}
		if t.target.exists() {
			existing.topics[name] = t
		}
		if errors.Is(problem, kerr.InvalidConfig) || !t.state.exists {
			started[name] = t.edit()
		}
		t.changes = configChanges(t.wanted, t.target.configs, d.defaults)
		d.findUnsupported(ctx, t)
		d.omitUnsupported(t)
		d.add(name, d.refusedConfigs(t))
	}
	for name, verdict := range d.target.apply(ctx, started, validateOnly) {
		d.add(name, verdict.err)
	}
	for name, grown := range d.target.grow(ctx, existing.topics, validateOnly) {
		d.add(name, grown.err)
	}
	d.excludeUsed(ctx, existing)
	d.addAll(existing.problems)
}

// checkBrokers connects to each broker of the target, because the plan needs only one of them.
func (d *dryRun) checkBrokers(ctx context.Context) {
	listed, err := d.target.Admin.BrokerMetadata(ctx)
	if err != nil {
		d.add(wholeImport, fmt.Errorf("listing the brokers of the target: %w", err))
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, b := range listed.Brokers {
		req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
		if _, err := req.RequestWith(ctx, d.target.Client.Broker(int(b.NodeID))); err != nil {
			d.add(wholeImport, fmt.Errorf("the target's broker %s:%d is unreachable: %w; check the network and its --kafka-advertise", b.Host, b.Port, err))
		}
	}
}

// checkOffsets finds the copies that cannot continue, and returns how many offsets each topic has in the source.
func (d *dryRun) checkOffsets(ctx context.Context) map[string]int64 {
	topics, resumed := d.described, topicSet{}
	for name, t := range topics {
		if t.state.Phase == importwire.Copying && t.state.Source == t.sourceID && t.target.exists() {
			resumed[name] = &topicPair{source: t.target} // the target may have fewer partitions
		}
	}
	// All three only grow, so in this order a running importer cannot cause a false result.
	starts := d.source.offsets(ctx, topics, logStart)
	copied := d.target.offsets(ctx, resumed, highWatermark)
	ends := d.source.offsets(ctx, topics, highWatermark)
	counts := map[string]int64{}
	for name, t := range topics {
		if err := cmp.Or(starts[name].err, ends[name].err, copied[name].err); err != nil {
			d.add(name, err)
			continue
		}
		for i, end := range ends[name].value {
			counts[name] += end - starts[name].value[i]
			if i < len(copied[name].value) {
				d.add(name, t.checkContinues(i, starts[name].value[i], copied[name].value[i], end))
			}
		}
	}
	return counts
}

func (t *topicPair) checkContinues(partition int, start, copied, end int64) error {
	switch {
	case copied > end:
		return fmt.Errorf("partition %d ends at offset %d in the source, but its copy ends at %d; if that persists, the source was truncated, so %s", partition, end, copied, restartAdvice)
	case 0 < copied && copied < start && !t.purged():
		return fmt.Errorf("the records at %s of partition %d expired or were deleted before they were copied; %s", logcopy.OffsetsText(copied, start-1), partition, restartAdvice)
	}
	return nil
}

// warnOfLargeRecords cannot know more without reading every record.
func (d *dryRun) warnOfLargeRecords() {
	for _, name := range sortedKeys(d.described) {
		limit, err := strconv.Atoi(d.described[name].source.configs.value(maxMessageConfig))
		if err == nil && limit >= segment.MaxFrameBytes {
			d.report(Warning, name, fmt.Sprintf("the source allows %s=%d, but a record of %d MiB or more would stop the copy; check that it has none", maxMessageConfig, limit, segment.MaxFrameBytes>>20))
		}
	}
}

// checkFinish runs the checks of --finish that write nothing.
func (d *dryRun) checkFinish(ctx context.Context) {
	_, found, err := d.observe(ctx, d.described, thorough)
	d.add(wholeImport, err)
	d.addAll(found)
	d.addAll(d.checkNotGrown(ctx, d.finished))
	for _, name := range d.Topics {
		if d.dropped[name] && d.finished[name] == nil {
			d.add(name, errors.New("it cannot be finished, because its import was abandoned"))
		}
	}
}
