package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// topicLimits reads retention.ms and retention.bytes. Without a limit they are Forever and -1.
func topicLimits(configs map[string]string) (age time.Duration, bytes int64) {
	number := func(name string) int64 {
		if n, err := strconv.ParseInt(strings.TrimSpace(configs[name]), 10, 64); err == nil && topic.Expires(configs) {
			return max(n, -1)
		}
		return -1
	}
	age = streamops.Forever
	if ms := number("retention.ms"); 0 <= ms && ms < age.Milliseconds() {
		age = time.Duration(max(ms, 1)) * time.Millisecond
	}
	return age, number("retention.bytes")
}

// topicEffect spells out the limits among configs.
func topicEffect(configs map[string]string) string {
	limits := maps.Clone(configs)
	delete(limits, topic.PolicyConfig)
	age, bytes := topicLimits(limits)
	if !topic.Expires(configs) && (age != streamops.Forever || bytes >= 0) {
		return "Retention deletes nothing while cleanup.policy is compact. To apply it, set cleanup.policy=compact,delete.\n"
	}
	if bytes < 0 {
		return ageEffect(age)
	}
	return ageEffect(age) + fmt.Sprintf("Rows beyond the newest %s of each partition are permanently deleted.\n", bytesText(bytes))
}

// confirmTopic confirms a change of a topic that can delete its records.
func (a *kafkaCommands) confirmTopic(ctx context.Context, c *client.Client, given consent, name string, change client.TopicChange) (notice string, _ error) {
	changed := map[string]string{}
	valid := httpapi.AddConfigs(changed, change.Configs) == nil // otherwise the change itself fails
	for name := range strings.SplitSeq(change.Reset, ",") {
		if changed[name] = ""; name == topic.PolicyConfig {
			changed[name] = "delete"
		}
	}
	_, ages := changed["retention.ms"]
	_, sizes := changed["retention.bytes"] // a reset may let a lower default apply
	onlySize := !ages && changed[topic.PolicyConfig] == ""
	harmless := onlySize && !sizes
	if !valid || harmless {
		return "", nil
	}
	var exempt map[string]string // the new configs, if retention applies neither before nor after
	notice, err := a.confirmExpiry(ctx, given, topicEffect(changed), func(ctx context.Context) (client.Expiring, error) {
		t, err := c.DescribeTopic(ctx, name)
		if err != nil {
			return client.Expiring{}, err
		}
		for name := range strings.SplitSeq(change.Reset, ",") {
			// The preview of a rule's removal finds the default of retention.ms.
			if value, ok := t.ClusterDefaults[name]; ok && name != topic.RetentionConfig {
				changed[name] = value
			}
		}
		if harmless = onlySize && changed["retention.bytes"] == ""; harmless {
			return client.Expiring{}, nil
		}
		if configs := changedConfigs(&t, changed); !topic.Expires(t.Configs) && !topic.Expires(configs) {
			exempt = configs
		}
		return dueInTopic(ctx, c, &t, changed)
	})
	if harmless {
		return "", err
	}
	if exempt != nil {
		return topicEffect(exempt), err
	}
	return notice, err
}

func changedConfigs(t *client.Topic, changed map[string]string) map[string]string {
	configs := map[string]string{}
	maps.Copy(configs, t.Configs)
	maps.Copy(configs, changed)
	return configs
}

// dueInTopic estimates what the stricter limit deletes once configs have changed. An empty value is a reset.
func dueInTopic(ctx context.Context, c *client.Client, t *client.Topic, changed map[string]string) (due client.Expiring, _ error) {
	configs := changedConfigs(t, changed)
	age, bytes := topicLimits(configs)
	empty, unmeasured := true, false
	for _, p := range t.Details {
		empty = empty && p.Start == p.End && !p.Unpublished
		unmeasured = unmeasured || bytes >= 0 && p.Unpublished
		if excess := p.SentBytes - bytes; bytes >= 0 && excess > 0 {
			due.Streams, due.Bytes = due.Streams+1, due.Bytes+excess
			due.Rows += max(1, int64(math.Round(float64(p.Records)*float64(excess)/float64(p.SentBytes))))
		}
	}
	switch {
	case !empty && topic.Compacts(configs) && !topic.Compacts(t.Configs):
		return due, errors.New("compaction keeps only the last record of each key")
	case empty || !topic.Expires(configs):
		return due, nil
	case !topic.Expires(t.Configs):
		return due, errors.New("the topic's cleanup.policy has exempted them from all retention so far")
	}
	rule := client.RetentionRule{Prefix: strings.TrimSuffix(t.Details[0].Stream, "0")}
	if configs["retention.ms"] != "" {
		rule.Age = streamops.FormatAge(age)
	}
	switch aged, err := c.PreviewRetention(ctx, rule); {
	case err != nil && !errors.Is(err, client.ErrNoRule):
		return due, err
	case aged.Rows > due.Rows:
		return aged, nil
	case due.Rows == 0 && unmeasured && changed["retention.bytes"] != "":
		return due, errors.New("the size of some records is not known yet")
	}
	return due, nil
}

// alterTopic warns if the topic then keeps its records for longer, as it can after a reset or with compaction.
func (a *kafkaCommands) alterTopic(ctx context.Context, c *client.Client, name string, change client.TopicChange) (client.Topic, error) {
	names := change.Configs + "," + change.Reset
	if !strings.Contains(names, "retention.") && !strings.Contains(names, topic.PolicyConfig) {
		return c.AlterTopic(ctx, name, change)
	}
	before, unknown := c.DescribeTopic(ctx, name) // the token may lack the view scope
	after, err := c.AlterTopic(ctx, name, change)
	if err != nil {
		return after, err
	}
	kept := func(t *client.Topic) string {
		if text := topicRetention(t); text != "-" {
			return text
		}
		return "forever"
	}
	oldAge, oldBytes := topicLimits(before.Configs)
	age, bytes := topicLimits(after.Configs)
	switch larger := oldBytes >= 0 && (bytes < 0 || bytes > oldBytes); {
	case unknown != nil:
		a.warnLongerRetention(fmt.Sprintf("the retention of topic %s is now %s, which may be longer than before", name, kept(&after)))
	case age > oldAge || larger:
		a.warnLongerRetention(fmt.Sprintf("this lengthens the retention of topic %s from %s to %s", name, kept(&before), kept(&after)))
	}
	return after, nil
}
