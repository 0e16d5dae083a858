package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/client"
)

func TestGroupsCommand(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real processes and timeouts")
	}
	t.Parallel()
	const name = "../\x1b[2J"
	dir := t.TempDir()
	up := startWithGroups(t, dir)
	target := []string{"--server", up.url}
	groups := func(args string) result {
		r := cli(t, "", append(strings.Fields("groups "+strings.ReplaceAll(args, "NAME", name)), target...)...)
		if r.out = strings.Join(strings.Fields(r.out), " "); strings.Contains(r.out, "\x1b") {
			t.Errorf("%s prints a control character: %q", args, r.out)
		}
		return r
	}
	for _, flags := range []string{"", "--to-latest --to-offset 1", "--to-offset -1", "--to-datetime soon", "--to-latest --topic=", "--to-latest --topic orders:x", "--to-latest --create"} {
		groups("reset done "+flags).want(t, exitUsage)
	}
	lifecycle := func() {
		groups("reset NAME --to-latest --topic orders").want(t, exitFailed, "groups list", "--create")
		groups("reset NAME --to-latest --topic orders --create").want(t, exitOK, "orders 0 - 5")
		groups("reset NAME --to-datetime 1d --dry-run").want(t, exitOK, "orders 0 5 0")
		groups("reset NAME --to-offset 010 --dry-run").want(t, exitOK, "offset 10 ")
		groups("reset NAME --to-offset 9").want(t, exitOK, "orders 0 5 5", "out of range")
		groups("reset NAME --to-offset 1 --topic orders:0 --json").want(t, exitOK, `"old": 5, "new": 1`)
		groups("").want(t, exitOK, "[2J Empty 0 4 ", "done Empty 0 0 ")
		groups("describe NAME").want(t, exitOK, "orders 0 1 5 4 ")
		groups("delete NAME").want(t, exitOK)
		groups("describe NAME").want(t, exitFailed, "no such group")
	}
	lifecycle()
	target = []string{"--dir", dir}
	lifecycle()

	groups("reset done --to-offset 3").want(t, exitOK)
	member, err := kgo.NewClient(kgo.SeedBrokers(fetchJSON[client.Topic](t, up.url+"/v1/topics/orders").Details[0].Leader),
		kgo.ConsumerGroup("done"), kgo.ConsumeTopics("orders"), kgo.ClientID(name), kgo.DisableAutoCommit(), kgo.FetchMaxWait(100*time.Millisecond))
	stopOnError(t, err)
	defer member.Close()
	if got := member.PollFetches(t.Context()); got.NumRecords() == 0 || got.Records()[0].Offset != 3 {
		t.Fatalf("after a reset to 3, a consumer gets %v, %v", got.Records(), got.Err())
	}
	groups("describe done").want(t, exitOK, "1 member", "1 of orders")
	groups("reset done --to-earliest").want(t, exitFailed, "1 member")
	groups("delete done").want(t, exitFailed, "1 member")
	member.LeaveGroup()
	groups("reset done --to-latest").want(t, exitOK)
	member.Close()
	up.end(t)
	lifecycle()
}

func TestTopicsAlterTakesEveryConfig(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--kafka", "127.0.0.1:0")
	topics := func(verb string, flags ...string) (out client.Topic) {
		r := cli(t, "", append([]string{"topics", verb, "t", "--json", "--server", up.url}, flags...)...)
		r.want(t, exitOK)
		stopOnError(t, json.Unmarshal([]byte(r.out), &out))
		return out
	}
	topics("create")
	var set, reset []string
	defaults := topics("describe").Defaults
	for name, value := range defaults {
		set, reset = append(set, "--set", name+"="+value), append(reset, "--reset", name)
	}
	if got := topics("alter", set...); len(defaults) < 30 || len(got.Configs) != len(defaults) {
		t.Errorf("set %v of %v", got.Configs, defaults)
	}
	if topics("alter", reset...); len(topics("describe").Defaults) != len(defaults) {
		t.Error("some configs were not reset")
	}
	if got := topics("alter", "--age", "2h").Configs["retention.ms"]; got != "7200000" {
		t.Errorf("retention.ms=%s", got)
	}
	up.end(t)
}
