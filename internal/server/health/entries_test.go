package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
)

func TestEntryProblems(t *testing.T) {
	failing := []FailingOwner{{Address: "http://old", Error: "upgrade it"}, {Address: "http://replaced", Error: "timeout"}}
	var crossing []CrossingClient
	for i := range int64(7) {
		crossing = append(crossing, CrossingClient{Client: fmt.Sprint("c", i), Reason: "it waits", Next: "raise batch.size", BytesPerSecond: i * 1e6})
	}
	for name, c := range map[string]struct {
		entry   KafkaEntry
		unknown map[string]string
		want    []string // in the only problem
	}{
		"enough ports":     {entry: KafkaEntry{ShardPorts: 4}},
		"no entry":         {unknown: map[string]string{"http://standby": "timeout"}},
		"too few ports":    {entry: KafkaEntry{ShardPorts: 2}, want: []string{"shards 2-3", "http://a, http://b.", "--kafka-entry-shards 4"}},
		"a failing owner":  {entry: KafkaEntry{ShardPorts: 4, FailingOwners: failing}, want: []string{"http://a, http://b ", "http://old", "upgrade it"}},
		"crossing clients": {entry: KafkaEntry{CrossingClients: crossing}, want: []string{"c6, c5, c4, c3, c2 and 2 more", "42.00 MB/s", "it waits", "batch.size"}},
		"an unknown entry": {entry: KafkaEntry{ShardPorts: 4}, unknown: map[string]string{"http://standby": "timeout"}, want: []string{"http://standby", "timeout"}},
	} {
		st := &Status{
			Epochs: []Epoch{{State: catalog.TopologyOpen, Shards: 4}}, UnknownEntries: c.unknown,
			Chains: []Chain{{Address: "http://old/", LeaseEnd: time.Unix(1, 0)}},
		}
		for _, writer := range []string{"http://b", "http://a", "http://b"} {
			c.entry.Writer = writer
			st.AddEntry(c.entry)
		}
		got := st.entryProblems()
		missing := func(text string) bool { return !strings.Contains(fmt.Sprint(got), text) }
		if len(got) != min(len(c.want), 1) || slices.ContainsFunc(c.want, missing) {
			t.Errorf("%s: got %v, want %q", name, got, c.want)
		}
	}
}

func TestEntryWritersIncludeStandbys(t *testing.T) {
	st := &Status{Members: []Member{{Address: "standby", State: memberStandby}, {Address: "dead", State: memberSilent}}}
	if got := st.EntryWriters(); len(got) != 0 {
		t.Errorf("without Kafka: %v", got)
	}
	st.KafkaBrokers = map[int32][]string{1: {"owner"}}
	if got := st.EntryWriters(); !slices.Equal(got, []string{"owner", "standby"}) {
		t.Errorf("with Kafka: %v", got)
	}
}
