package cli

import (
	"strings"
	"testing"
)

func TestTopicsCommand(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cli(t, "", "topology", "set", "--shards", "1", "--dir", dir).want(t, exitOK)
	cli(t, "", "topics", "create", "orders", "--dir", dir).want(t, exitFailed, "--kafka")
	up := startUp(t, dir, "--kafka", "127.0.0.1:0")
	for _, target := range []string{"--dir " + dir, "--server " + up.url} {
		topics := func(args string) result { return cli(t, "", strings.Fields("topics "+args+" "+target)...) }
		topics("create orders --partitions 0").want(t, exitUsage, "--partitions")
		topics("create orders --age soon").want(t, exitUsage, "--age")
		topics("create a/b").want(t, exitUsage, "a/b")
		topics("create orders --set segment.ms").want(t, exitUsage, "NAME=VALUE")
		topics("create orders --set segment.ms=0").want(t, exitUsage, "segment.ms")
		topics("create orders --partitions 2 --age 7d --set leader.replication.throttled.replicas=0:1,1:1 --set segment.ms=5").want(t, exitOK, "2 partitions")
		topics("create orders").want(t, exitFailed, "exists")
		topics("list").wantOut(t, "TOPIC PARTITIONS RETENTION STATE orders 2 7d active")
		cli(t, "a\nb\nc\n", "append", "topics/orders/1", "--server", up.url, "--ack", "shared").want(t, exitOK)
		described := topics("describe orders")
		if described.want(t, exitOK, "topics/orders/1", "Total records: 3.", "1048588, leader.replication.throttled.replicas=0:1,1:1, segment.ms=5\n"); !strings.Contains(strings.Join(strings.Fields(described.out), " "), " 0 3 3 ") {
			t.Errorf("partition 1 should have the offsets 0 to 2:\n%s", described.out)
		}
		topics("alter orders").want(t, exitUsage, "--set")
		topics("alter orders --reset retention").want(t, exitUsage, "retention")
		topics("alter orders --partitions 1 --reset retention.ms").want(t, exitUsage, "2 partitions")
		topics("alter orders --partitions 4 --set min.compaction.lag.ms=9 --set max.compaction.lag.ms=8").want(t, exitUsage, "min.compaction.lag.ms", "0 to 8")
		topics("alter orders --partitions 3 --set cleanup.policy=compact,delete").want(t, exitOK)
		topics("list").wantOut(t, "TOPIC PARTITIONS RETENTION STATE orders 3 7d, compacted active")
		topics("alter orders --partitions 3 --reset retention.ms").want(t, exitOK, "retention.ms=-1")
		topics("describe orders").want(t, exitOK, "CLEANED", "never")
		topics("alter orders --set replication.factor=0").want(t, exitUsage, "replication.factor")
		topics("alter orders --set replication.factor=3").want(t, exitOK, "replication.factor=3")
		topics("delete orders").want(t, exitOK)
		topics("describe orders").want(t, exitFailed, "no such topic")
		topics("list --json").wantOut(t, "[]")
	}
	cli(t, "", "topics", "create", "idle", "--set", "retention.bytes=2048", "--server", up.url).want(t, exitOK)
	cli(t, "", "topics", "list", "--server", up.url).want(t, exitOK, "2.0 KiB")
	cli(t, "", "topics", "alter", "idle", "--set", "cleanup.policy=compact", "--server", up.url).want(t, exitOK)
	cli(t, "a\n", "append", "topics/idle/0", "--server", up.url).want(t, exitUsage, "with a key")
	cli(t, "", "topics", "create", "moving", "--set", "strandline.import=copying old/moving", "--server", up.url).want(t, exitOK)
	cli(t, "", "topics", "list", "--server", up.url).want(t, exitOK, "importing")
	cli(t, "", "topics", "describe", "moving", "--server", up.url).want(t, exitOK, "copying", "old/moving", "--finish")
	cli(t, "a\n", "append", "topics/moving/0", "--server", up.url).want(t, exitUsage, "--finish")
	up.end(t)
	cli(t, "", "events", "--dir", dir).want(t, exitOK, "import from old/moving started")
	cli(t, "", "topics", "describe", "idle", "--dir", dir).want(t, exitOK, "none", "--kafka")
}
