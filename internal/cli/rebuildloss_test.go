//go:build unix

package cli

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/lostrows"
)

func TestRebuildLossIsReportedUntilAccepted(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	slots := func() []string {
		files, err := filepath.Glob(s.dir + "/bucket/seg/*@")
		stopOnError(t, err)
		return files
	}
	w := start(t, s.args("writer", "--dir", t.TempDir())...)
	appendTo := func(stream string) {
		cli(t, "row\n", "append", stream, "--ack", "shared", "--server", w.url).want(t, exitOK)
	}
	appendTo("a")
	first := len(slots())
	appendTo("orders")
	appendTo("a")
	lost := slots()[first:]
	appendTo("a")
	w.end(t)
	for _, file := range lost {
		stopOnError(t, os.Remove(file))
	}
	s.loseCatalog()
	s.rebuild().want(t, exitDamage, "accept-loss --rebuild")
	s.run("rm", "a").want(t, exitOK)
	s.run("rm", "b").want(t, exitOK)
	s.run("cat", "orders").want(t, exitDamage, "accept-loss --rebuild")
	s.run("export", "--prefix", "orders", "--to", t.TempDir()).want(t, exitDamage, "accept-loss --rebuild")

	w = start(t, s.args("writer", "--dir", t.TempDir())...)
	defer w.end(t)
	appendTo("orders")
	reads := [][]string{{"cat", "orders"}, {"cat", "orders", "--follow", "--limit", "1"}, {"consume", "orders", "--name", "c", "--limit", "1"}, {"cat", "--prefix", "ord"}}
	served := func(args ...string) result { return cli(t, "", with(args, "--server", w.url)...) }
	for _, read := range reads {
		served(read...).want(t, exitDamage, "accept-loss --rebuild")
	}
	served("cat", "orders", "--from", "2.1").wantOut(t, "row")
	s.run("scan", "0", "--epoch", "1").want(t, exitDamage, "any stream")
	served("scan", "0", "--epoch", "1", "--follow").want(t, exitDamage)
	served("consumers", "pull", "0", "billing").want(t, exitDamage)
	s.run("fsck").want(t, exitDamage, "accept-loss --rebuild")
	s.run("status").want(t, exitOK, "accept-loss --rebuild")

	s.run("accept-loss", "--rebuild").want(t, exitUsage, "would accept shard 0 of epoch 1", "--yes")
	s.run("fsck").want(t, exitDamage)
	s.run("accept-loss", "--rebuild", "--yes").want(t, exitOK, "accepted shard 0 of epoch 1")
	s.run("accept-loss", "--rebuild", "--yes").want(t, exitOK, "Nothing was changed")
	for _, read := range reads {
		served(read...).want(t, exitOK, "row")
	}
	s.run("fsck").lacks(t, "accept-loss --rebuild")
	s.run("status").lacks(t, "accept-loss --rebuild")
	s.run("events").want(t, exitOK, "finding was accepted")
}

func TestUnverifiedRebuildFailsEveryKindOfRead(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	w := start(t, s.args("writer", "--dir", t.TempDir(), "--kafka", "127.0.0.1:0")...)
	served := func(args ...string) result { return cli(t, "row\n", with(args, "--server", w.url)...) }
	served("topics", "create", "t").want(t, exitOK)
	served("append", "topics/t/0", "--ack", "shared").want(t, exitOK)
	w.end(t)
	s.loseCatalog()
	s.rebuild().want(t, exitOK)
	s.markUnverified() // a real cause, such as a lost journal, would also lose the topic

	w = start(t, s.args("writer", "--dir", t.TempDir(), "--kafka", "127.0.0.1:0")...)
	defer w.end(t)
	reads := map[string]func() result{
		"export":              func() result { return s.run("export", "--prefix", "a", "--to", t.TempDir()) },
		"export of a topic":   func() result { return s.run("export", "--topic", "t", "--to", t.TempDir()) },
		"export of no stream": func() result { return s.run("export", "--prefix", "lost", "--to", t.TempDir()) },
		"consumer":            func() result { return served("consumers", "pull", "0", "c") },
		"follow":              func() result { return served("scan", "0", "--epoch", "1", "--follow", "--limit", "1") },
	}
	for name, read := range reads {
		t.Run(name, func(t *testing.T) { read().want(t, exitDamage, "accept-loss --rebuild") })
	}
	if got := fetchFirst(t, w.url, "t"); got.ErrorCode == 0 || len(got.RecordBatches) > 0 {
		t.Errorf("a fetch before the acceptance: %+v", got)
	}

	s.run("accept-loss", "--rebuild", "--yes").want(t, exitOK)
	for name, read := range reads {
		t.Run(name+" after the acceptance", func(t *testing.T) { read().want(t, exitOK) })
	}
	eventually(t, "a fetch succeeds", func() bool {
		got := fetchFirst(t, w.url, "t")
		return got.ErrorCode == 0 && len(got.RecordBatches) > 0
	})
}

// markUnverified stores the finding of a rebuild that could not verify the first epoch.
func (s *rebuildSite) markUnverified() {
	n, err := node.Open(s.t.Context(), node.Config{Stores: []string{s.store}, Catalog: s.catalog}, node.ModeWrite)
	stopOnError(s.t, err)
	finding := lostrows.Finding{Epoch: 1, Shards: 1, Unverified: true}
	value, err := json.Marshal(finding)
	stopOnError(s.t, err)
	change := catalog.StateChange{Key: lostrows.FindingKey(finding.Chain()), Value: value, Expect: catalog.AnyVersion}
	_, err = n.Catalog.UpdateState(s.t.Context(), change)
	stopOnError(s.t, errors.Join(err, n.Close()))
}

// fetchFirst sends one Kafka fetch for the start of a topic's first partition.
func fetchFirst(t *testing.T, server, topic string) kmsg.FetchResponseTopicPartition {
	t.Helper()
	leader := fetchJSON[client.Topic](t, server+"/v1/topics/"+topic).Details[0].Leader
	c, err := kgo.NewClient(kgo.SeedBrokers(leader), kgo.MaxVersions(kversion.V2_8_0())) // later ones need the topic's ID
	stopOnError(t, err)
	defer c.Close()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(t.Context(), c.SeedBrokers()[0])
	stopOnError(t, err)
	return resp.Topics[0].Partitions[0]
}
