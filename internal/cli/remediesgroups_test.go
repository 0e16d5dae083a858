//go:build unix

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/client"
)

// firstForGroup returns the first record of the topic orders that a new member of a group gets, or its error.
func firstForGroup(t *testing.T, address, group string) (string, error) {
	t.Helper()
	member, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.KeepRetryableFetchErrors(), kgo.FetchMaxWait(100*time.Millisecond))
	stopOnError(t, err)
	defer member.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	fetched := member.PollRecords(ctx, 1)
	if records := fetched.Records(); len(records) > 0 {
		return string(records[0].Value), nil
	}
	return "", fetched.Err()
}

func TestRemedyForAGroupAtMissingRows(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for rebalances")
	}
	t.Parallel()
	const partition = "topics/orders/0"
	site := newRebuildSite(t, "", "bucket")
	var w *running
	startWriter := func() { w = start(t, site.args("writer", "--dir", t.TempDir(), "--kafka", "127.0.0.1:0")...) }
	served := func(input string, args ...string) result { return cli(t, input, with(args, "--server", w.url)...) }
	describe := func() client.TopicPartition { return fetchJSON[client.Topic](t, w.url+"/v1/topics/orders").Details[0] }

	startWriter()
	served("", "topics", "create", "orders").want(t, exitOK)
	served("kept\n", "append", partition, "--ack", "shared").want(t, exitOK)
	vault := site.backUp()
	served("lost\nlost\n", "append", partition, "--ack", "shared").want(t, exitOK)
	for _, group := range []string{"early", "late"} {
		commitOffset(t, describe().Leader, group, "orders", 1)
	}
	w.end(t)
	stopOnError(t, os.RemoveAll(site.dir+"/bucket"))
	site.run("backup", "restore", vault, "--keep-id", "--yes").want(t, exitDamage, "groups reset GROUP --topic TOPIC:PARTITION --to-offset OFFSET")

	startWriter()
	reset := func(group string, offset int64) {
		t.Helper()
		served("", "groups", "reset", group, "--topic", "orders:0", "--to-offset", fmt.Sprint(offset)).want(t, exitOK)
	}
	reset("early", describe().End) // no row follows yet
	served("next\n", "append", partition, "--ack", "shared").want(t, exitOK)
	if _, err := firstForGroup(t, describe().Leader, "late"); !errors.Is(err, kerr.CorruptMessage) {
		t.Fatalf("at the missing rows: %v", err)
	}
	failed := served("", "cat", partition)
	position := regexp.MustCompile(`read from (\d+\.\d+)`).FindStringSubmatch(failed.err)
	if position == nil {
		t.Fatalf("no position in %+v", failed)
	}
	var next struct{ Offset int64 }
	stopOnError(t, json.Unmarshal([]byte(served("", "cat", partition, "--from", position[1], "--ndjson").out), &next))
	reset("late", next.Offset)
	for _, group := range []string{"early", "late"} {
		if got, err := firstForGroup(t, describe().Leader, group); got != "next" {
			t.Errorf("group %s got %q: %v", group, got, err)
		}
	}
	w.end(t)
}
