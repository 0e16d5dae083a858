package cli

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

func TestAutomaticWriters(t *testing.T) {
	t.Parallel()
	tier, disk := shared(t), t.TempDir()
	cli(t, "", with([]string{"writer", "--dir", disk, "--shards", "auto", "--steal"}, tier...)...).want(t, exitUsage, "--steal")
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, 0)
	first := startWriter(t, tier, disk)
	second := startWriter(t, tier, t.TempDir(), "--shards", "auto")
	cli(t, "one\n", "append", "s", "--server", second.url).want(t, 0)
	cli(t, "", with([]string{"status"}, tier...)...).want(t, 0, "AUTOMATIC WRITER", first.url)
	first.end(t)
	cli(t, "two\n", "append", "s", "--server", second.url).want(t, 0)
	cli(t, "", "cat", "s", "--server", second.url).want(t, 0, "one\ntwo\n")
	second.end(t)

	reshard := with([]string{"topology", "set", "--shards", "2", "--dry-run"}, tier...)
	if r := cli(t, "", reshard...); strings.Contains(r.err, "salvage") {
		t.Errorf("a warning after a clean stop: %s", r.err)
	}
	startWriter(t, tier, disk, "--shards", "0").end(t) // a static writer does not record how it stopped
	cli(t, "", reshard...).want(t, 0, "warning", "shard 0", "salvage")
}

func TestServersWithoutShardFlagsShareTheShards(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for _, command := range []string{"writer", "up"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			tier := shared(t)
			cli(t, "", with([]string{"topology", "set", "--shards", "2"}, tier...)...).want(t, 0)
			first := start(t, with([]string{command, "--dir", t.TempDir()}, tier...)...)
			second := start(t, with([]string{command, "--dir", t.TempDir()}, tier...)...)
			waitForShards(t, second.url, 1)
			for shard := range segment.Shard(2) {
				cli(t, "one\n", "append", streamOf(2, shard), "--server", second.url).want(t, 0)
			}
			first.end(t)
			for shard := range segment.Shard(2) {
				cli(t, "two\n", "append", streamOf(2, shard), "--server", second.url).want(t, 0)
				cli(t, "", "cat", streamOf(2, shard), "--server", second.url).want(t, 0, "one\ntwo\n")
			}
		})
	}
}

func TestWithHostName(t *testing.T) {
	for address, replaced := range map[string]bool{"0.0.0.0:1": true, "[::]:1": true, ":1": true, "127.0.0.1:1": false, "writer:1": false} {
		if got := withHostName(address); (got != address) != replaced || !strings.HasSuffix(got, ":1") {
			t.Errorf("%s became %s", address, got)
		}
	}
}
