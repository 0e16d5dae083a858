package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/harness/testport"
)

func TestReleasedDataKeepsCompressionAfterTheMigration(t *testing.T) {
	t.Parallel()
	d := openArchive(t, archivePath(firstWithTopics, "sqlite-topics"), "sqlite")
	cli(t, "", d.args("upgrade")...).want(t, exitUsage, "--yes", "codec")
	if level := d.formatLevel(t); level != formatlevel.Release03 {
		t.Errorf("format level %d after an upgrade that was not confirmed", level)
	}
	address := testport.Address(t)
	waitForShards(t, start(t, with(d.writerArgs(t.TempDir()), "--steal", "--kafka", address)...).url, 2)
	c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	compressed := func() bool {
		if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 10_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for {
			if got := c.PollFetches(t.Context()).Records(); len(got) > 0 {
				return got[0].Attrs.CompressionType() != 0
			}
		}
	}
	eventually(t, "a batch keeps its compression", compressed)
	before := d.formatLevel(t)
	cli(t, "", d.args("upgrade", "--yes")...).want(t, exitOK, "Upgraded")
	if after := d.formatLevel(t); before != formatlevel.Oldest || after != formatlevel.Newest {
		t.Errorf("format level %d before the upgrade, and %d after it", before, after)
	}
	cli(t, "", d.args("upgrade", "--json")...).want(t, exitOK, `"upgraded": true`, `"changed": false`)
	cli(t, "", d.args("upgrade")...).want(t, exitOK, "already")
	d.checkConsistent(t)
}
