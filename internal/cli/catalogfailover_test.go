//go:build unix

package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/segment"
)

func TestCatalogFailoverSurvivesARebuild(t *testing.T) {
	t.Parallel()
	d := newDataSet(t, "sqlite")
	run := func(args string) result { return cli(t, "", d.args(strings.Fields(args)...)...) }
	run("topology set --shards 1").want(t, exitOK)
	run("catalog-failover safe --yes").want(t, exitUsage, "lossless")
	run("catalog-failover lossless").want(t, exitUsage, "--yes")
	run("catalog-failover").want(t, exitOK, "declared lossy")
	for _, declared := range []string{"lossless", "lossy"} {
		run("catalog-failover --yes "+declared).want(t, exitOK, "declared "+declared)
		d.useEmptyCatalog(t)
		run("rebuild --yes --assume-stopped").want(t, exitOK)
		run("catalog-failover --json").want(t, exitOK, `"catalog_failover": "`+declared)
	}
}

func TestStatusReportsLostCommitsAndGaps(t *testing.T) {
	t.Parallel()
	d := newDataSet(t, "sqlite")
	run := func(args string) result { return cli(t, "", d.args(strings.Fields(args)...)...) }
	run("topology set --shards 2").want(t, exitOK)
	run("min-ack shared --yes").want(t, exitOK)
	w := start(t, with(d.writerArgs(t.TempDir()), "--shards", "auto", "--kafka", testport.Address(t))...)
	waitForShards(t, w.url, 2)
	cli(t, "", "topics", "create", "orders", "--server", w.url).want(t, exitOK)
	run("status --json").want(t, exitOK, `"met": true`)

	d.withNode(t, func(n *node.Node) {
		stopOnError(t, lostcommits.Report(t.Context(), n.Catalog, "row 1.7 is missing"))
		stopOnError(t, topic.RecordLoss(t.Context(), n.Catalog, topic.OffsetGap{At: segment.Pos{Epoch: 1, Seq: 7}}))
	})
	run("catalog-failover lossless --yes").want(t, exitOK, "lost commits") // the chart repeats this unattended
	run("catalog-failover --dismiss-loss").want(t, exitUsage, "--yes")
	for _, r := range []result{run("status"), run("status --json"), cli(t, "", "status", "--server", w.url)} {
		r.want(t, exitOK, "row 1.7 is missing", "--dismiss-loss", "2^32", "orders", "maxOffsetsPerTrigger", "schema registry")
	}
	auditor := serve(t, d.args("auditor", "--http", "127.0.0.1:0")...)
	eventually(t, "the metric shows the loss", func() bool {
		_, text := get(t, http.MethodGet, auditor.url+"/metrics", "")
		return strings.Contains(text, "\nstrandline_catalog_lost_commits 1\n")
	})
	run("catalog-failover --dismiss-loss --yes").want(t, exitOK, "Dismissed")
	run("catalog-failover --dismiss-loss --yes").want(t, exitOK, "no report")
	run("catalog-failover --dismiss-loss --json").want(t, exitOK, `"dismissed": false`)
	run("status --json").want(t, exitOK, `"met": true`, `"offset_gaps"`)
}

func TestStatusNamesAMissingStandby(t *testing.T) {
	if testing.Short() {
		t.Skip("needs PostgreSQL")
	}
	t.Parallel()
	primary := pgserver.Start(t, pgserver.Options{})
	tier := []string{"--catalog", primary.DSN(), "--store", "standard=file://" + t.TempDir()}
	run := func(args string) result { return cli(t, "", with(strings.Fields(args), tier...)...) }
	run("topology set --shards 1").want(t, exitOK)
	run("status --json").want(t, exitOK, `"met": true`)
	run("catalog-failover lossless --yes").want(t, exitOK, "no synchronous standby")
	run("status").want(t, exitOK, "no synchronous standby")
	run("mirror enable --yes").want(t, exitOK)
	if out := run("status").out; strings.Count(out, "no synchronous standby") != 1 {
		t.Errorf("want one warning about the standby:\n%s", out)
	}

	standby := primary.Standby(t, true)
	run("status --json").want(t, exitOK, `"missing": false`)
	stopOnError(t, standby.Kill())
	eventually(t, "status names the standby", func() bool { return strings.Contains(run("status").out, "SyncRep") })
	run("status").want(t, exitOK, "1 problem.", "auditors unknown")
}
