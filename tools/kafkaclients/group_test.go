package kafkaclients

import (
	"encoding/json"
	"maps"
	"net/http"
	"testing"
)

// TestGroup shares a topic between two members, on two brokers. When one member leaves, the other
// continues from its committed offsets.
func TestGroup(t *testing.T) {
	t.Parallel()
	s := twoWriters(t)
	eachClient(t, s, func(t *testing.T, c entry, j job) { s.shareTopic(t, c, j, [2]string{}) })
	for _, protocols := range [][2]string{{"consumer", "consumer"}, {"consumer", "classic"}, {"classic", "consumer"}} {
		name := "java-" + protocols[0] + "-" + protocols[1]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			skipWithout(t, "Java or Maven", javaProbe)
			s.shareTopic(t, javaClient{}, job{endpoint: s.endpoint, Topic: name}, protocols)
		})
	}
}

func (s server) shareTopic(t *testing.T, c client, j job, protocols [2]string) {
	const partitions, perRound = 4, 40
	s.newTopic(t, j.Topic, partitions)
	j.Group = j.Topic
	stays, leaves := j, j
	stays.GroupProtocol, leaves.GroupProtocol = protocols[0], protocols[1]
	a, b := startConsumer(t, c, stays), startConsumer(t, c, leaves)
	produced := map[string]bool{}
	// round produces new records and waits until the members have them. It returns each member's partitions.
	round := func(members ...*consumer) (owned []map[int32]bool) {
		j.Records = numbered(len(produced) + perRound)[len(produced):]
		fresh := map[string]bool{}
		for _, r := range j.Records {
			produced[string(r.Value)], fresh[string(r.Value)] = true, true
		}
		must(t, c.produce(deadline(t), j))
		await(t, "consume a round of records", func() bool {
			missing := maps.Clone(fresh)
			owned = nil
			for i, member := range members {
				owned = append(owned, map[int32]bool{})
				for _, r := range member.received() {
					if fresh[string(r.Value)] {
						owned[i][r.Partition] = true
						delete(missing, string(r.Value))
					}
				}
			}
			return len(missing) == 0
		}, members...)
		return owned
	}
	await(t, "split the partitions between the members", func() bool {
		owned := round(a, b)
		return len(owned[0]) == partitions/2 && len(owned[1]) == partitions/2
	})
	await(t, "commit every offset", func() bool { return s.committed(t, j.Group) == len(produced) }, a, b)

	before, committed := len(a.received()), maps.Clone(produced)
	b.stop()
	<-b.done
	if owned := round(a); len(owned[0]) != partitions {
		t.Errorf("the remaining member read the partitions %v", owned[0])
	}
	for _, r := range a.received()[before:] {
		if committed[string(r.Value)] {
			t.Fatalf("the remaining member received %s, which was committed", r)
		}
	}
}

// committed returns the sum of a group's offsets in the partitions that the server reports no lag for.
func (s server) committed(t *testing.T, group string) (sum int) {
	t.Helper()
	resp, err := http.Get(s.url + "/v1/groups")
	must(t, err)
	defer func() { must(t, resp.Body.Close()) }()
	var page struct {
		Groups []struct {
			Group      string
			Partitions []struct{ Offset, Lag int }
		}
	}
	must(t, json.NewDecoder(resp.Body).Decode(&page))
	for _, g := range page.Groups {
		for _, p := range g.Partitions {
			if g.Group == group && p.Lag == 0 {
				sum += max(p.Offset, 0)
			}
		}
	}
	return sum
}
