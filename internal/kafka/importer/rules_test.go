package importer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
)

// configsOf takes the cluster's defaults as NAME=VALUE, and the topic's own configs as +NAME=VALUE.
func configsOf(list string) configs {
	c := configs{}
	for name, value := range map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "max.message.bytes": "1"} {
		c.add(name, &value, kmsg.ConfigSourceDefaultConfig)
	}
	for item := range strings.FieldsSeq(list) {
		name, value, _ := strings.Cut(item, "=")
		source := kmsg.ConfigSourceStaticBrokerConfig
		if name[0] == '+' {
			name, source = name[1:], kmsg.ConfigSourceDynamicTopicConfig
		}
		c.add(name, &value, source)
	}
	return c
}

func TestConfigChanges(t *testing.T) {
	for _, c := range []struct{ source, target, want string }{
		{"segment.ms=5 delete.retention.ms=5 message.timestamp.difference.max.ms=9223372036854775807", "", ""},
		{"retention.ms=7 max.message.bytes=9", "", "max.message.bytes=9 retention.ms=7"},
		{"retention.ms=7", "retention.ms=7", ""},
		{"retention.ms=7", "+retention.ms=7", ""},
		{"+retention.ms=7", "retention.ms=7", "retention.ms=7"},
		{"retention.ms=-1", "", "retention.ms=-1"},
		{"", "retention.ms=7", "retention.ms=-1"},
		{"", "+retention.ms=7", "retention.ms=-1"},
		{"", "cleanup.policy=compact", "cleanup.policy=delete"},
		{"+cleanup.policy=compact retention.ms=7 delete.retention.ms=5", "", "cleanup.policy=compact delete.retention.ms=5"},
		{"", "+max.message.bytes=9 +segment.ms=5", "max.message.bytes reset segment.ms reset"},
		{"+segment.ms=5 +leader.replication.throttled.replicas=*", "", "segment.ms=5"},
	} {
		if got := fmt.Sprint(configChanges(configsOf(c.source), configsOf(c.target), configsOf(""))); got != "["+c.want+"]" {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// bindingsOf takes "PERMISSION PRINCIPAL RESOURCE PATTERN NAME".
func bindingsOf(lines ...string) (all []binding) {
	for _, line := range lines {
		f := strings.Fields(line)
		all = append(all, binding{
			must(kmsg.ParseACLResourceType(f[2])), must(kmsg.ParseACLResourcePatternType(f[3])), f[4],
			f[1], "*", kmsg.ACLOperationAll, must(kmsg.ParseACLPermissionType(f[0])),
		})
	}
	return all
}

func TestNoAllowWithoutItsDenies(t *testing.T) {
	want := bindingsOf(
		"allow User:a topic prefixed ord", "deny User:a topic literal ord-secret", "deny User:* topic prefixed ordx",
		"allow User:a group literal *", "deny User:a group prefixed hr", "deny User:b topic literal orders", "allow User:* group literal shared")
	others := bindingsOf(
		"allow User:a topic literal clicks", "deny User:a topic literal clicks", "deny User:b topic literal ord-secret",
		"allow User:b group literal b", "allow User:a cluster literal kafka-cluster")
	if got := describeACLs(aclsForTopics(slices.Concat(others, want), []string{"orders"})); !slices.Equal(got, describeACLs(want)) {
		t.Errorf("selected %q", got)
	}
	all := bindingsOf("allow User:a topic literal clicks", "allow User:a topic prefixed ord", "deny Group:interns topic literal orders", "allow User:a delegationtoken literal x")
	if got, warnings := supportedACLs(all); !slices.Equal(got, all[:1]) || len(warnings) != 3 {
		t.Errorf("kept %v, with the warnings %q", got, warnings)
	}
}

func TestTimeLeftCountsTheSourcesGrowth(t *testing.T) {
	var m meter
	at := func(second, copied, end int64) Progress {
		return m.add(newSample(time.Unix(second, 0), []logcopy.Progress{{Bytes: 10 * copied, Partitions: []logcopy.Position{{Known: true, Copied: copied, End: end}}}}))
	}
	if p := at(0, 0, 1000); p.SecondsLeft != nil || p.CaughtUp {
		t.Errorf("at the start: %+v", p)
	}
	if p := at(1, 150, 1050); *p.SecondsLeft != 9 || p.BytesPerSecond != 1500 || p.CaughtUp {
		t.Errorf("while behind: %+v", p)
	}
	if p := at(2, 1090, 1100); !p.CaughtUp {
		t.Errorf("just behind a busy source: %+v", p)
	}
}

func TestOnlyTheTargetsDeletesCountAsMissed(t *testing.T) {
	commits := []commit{{partition: 0, offset: 2}, {partition: 1, offset: 2}, {partition: 2, offset: 9}}
	if got := missedRecords(commits, []int64{5, 5, 5}, []int64{5, 9, 9}); !slices.Equal(got, []string{"offsets 5 to 8 of partition 1"}) {
		t.Errorf("got %q", got)
	}
}

func TestARebalancingGroupIsNotIdle(t *testing.T) {
	g := kmsg.DescribeGroupsResponseGroup{ProtocolType: "consumer", Members: make([]kmsg.DescribeGroupsResponseGroupMember, 1)}
	if _, err := classicSubscription(g); !errors.Is(err, errRebalancing) {
		t.Errorf("got %v", err)
	}
}

func TestLargeCommitsAreSplit(t *testing.T) {
	commits, sent := slices.Repeat([]commit{{metadata: strings.Repeat("m", 4000)}}, 200), 0
	for _, part := range commitRequests([]string{"t"}, topicSet{"t": {sourceID: "source"}}, groupCommits{"t": commits}) {
		sent += len(part[0].Partitions)
		size := len((&kmsg.OffsetCommitRequest{Version: 9, Topics: part}).AppendTo(nil))
		if size > 256<<10 || part[0].UnknownTags.Len() != 1 || part[0].Partitions[0].LeaderEpoch != -1 {
			t.Errorf("a request of %d bytes is too large, lacks its tag or has a leader epoch", size)
		}
	}
	if sent != len(commits) {
		t.Errorf("sent %d commits", sent)
	}
}
