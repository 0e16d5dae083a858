package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// checkPartitionTotal has the target validate a few large topics with all the new partitions. The target
// adds up only the topics of one request, and the plan can take many requests.
func (d *dryRun) checkPartitionTotal(ctx context.Context) {
	var names []string // the user may have no right to others
	total := 0
	for _, name := range sortedKeys(d.planned.topics) {
		t := d.planned.topics[name]
		total += int(t.source.partitions - t.target.partitions)
		if !t.state.exists {
			names = append(names, name)
		}
	}
	probes := map[string]edit{}
	for left := min(total, topics.MaxTotalPartitions+1); left > 0; left -= topics.MaxPartitions {
		names = append(names, probeName(len(probes)+1))
		probes[names[len(probes)]] = probeEdit(int32(min(left, topics.MaxPartitions)))
	}
	verdicts := d.target.apply(ctx, probes, validateOnly)
	for _, name := range sortedKeys(verdicts) {
		err := verdicts[name].err
		if errors.Is(err, kerr.PolicyViolation) && isPartitionLimit(err) {
			d.add(wholeImport, fmt.Errorf("the target has no space for %d more partitions; import fewer topics, or raise its --memory-limit by 8 KiB per partition, up to %d in all", total, topics.MaxTotalPartitions))
		} else if err != nil {
			d.report(Warning, "", "the limit on all partitions could not be checked: "+err.Error())
		}
	}
}

// isPartitionLimit has only the text to go by, because the target uses one code for all its policies.
func isPartitionLimit(err error) bool {
	return strings.Contains(err.Error(), topics.ErrPartitionLimit.Error())
}

// checkRetentionRules counts the rules of the planned topics, and of the target's that the user can see.
func (d *dryRun) checkRetentionRules(ctx context.Context) {
	existing, err := d.target.topicNames(ctx)
	d.add(wholeImport, err)
	rules := catalog.PrefixRules{}
	for name, got := range d.target.configs(ctx, existing, topic.PolicyConfig, topic.RetentionConfig) {
		if got.value != nil {
			addRule(rules, name, got.value, got.value[topic.RetentionConfig].own)
		}
	}
	for name, t := range d.planned.topics {
		sets := slices.ContainsFunc(t.changes, func(s setting) bool { return s.name == topic.RetentionConfig && !s.reset })
		addRule(rules, name, t.wanted, sets)
	}
	if err := streamops.CheckRulesFit(rules); err != nil {
		d.add(wholeImport, fmt.Errorf("the target cannot store the retention of all topics: %w; make a common retention.ms the target's default, and drop it from topics with --reset", err))
	}
}

// addRule adds the retention rule that a topic needs, if any.
func addRule(rules catalog.PrefixRules, name string, c configs, ownRetention bool) {
	if c.expires() && !ownRetention {
		return
	}
	age := streamops.Forever
	ms, err := strconv.ParseInt(c.value(topic.RetentionConfig), 10, 64)
	if err == nil && c.expires() && 0 <= ms && ms < age.Milliseconds() {
		age = time.Duration(max(ms, 1)) * time.Millisecond
	}
	rules[topic.DefaultPrefix.Streams(name)] = age
}
