package cli

import (
	"strings"
	"testing"
)

func TestEmptyAndMissingPartitions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--kafka", "127.0.0.1:0", "--kafka-prefix", "k/")
	run := func(line string) result { return cli(t, "row\n", strings.Fields(line)...) }
	server := " --server " + up.url
	run("topics create t --partitions 2"+server).want(t, exitOK)
	for _, target := range []string{server, " --dir " + dir, " --catalog sqlite://" + dir + "/catalog.db --store standard=file://" + dir + "/bucket"} {
		for _, command := range []string{"cat", "tail", "consume --name c"} {
			run(command+" k/t/1"+target).wantOut(t, "")
		}
		run("cat k/t/2"+target).want(t, exitFailed, "no such stream")
		run("cat other/t/1"+target).want(t, exitFailed, "no such stream")
	}
	run("append k/t/2"+server).want(t, exitUsage, "not a partition", "0 to 1")
	run("append k/t/01"+server).want(t, exitUsage, "not a partition")
	run("append k/t/1"+server).wantNot(t, "strandline:")
	run("append other/t/2"+server).wantNot(t, "strandline:")
	run("topics alter t --partitions 3"+server).want(t, exitOK)
	run("append k/t/2"+server).want(t, exitOK)
	run("topics delete t --yes"+server).want(t, exitOK)
	run("topics create t"+server).want(t, exitOK)
	run("append k/t/2"+server).want(t, exitUsage, "not a partition")
}

func TestProtectRefusesTheNameOfAnUnprotectedTopic(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--kafka", "127.0.0.1:0")
	run := func(line string) result { return cli(t, "", strings.Fields(line)...) }
	server := " --server " + up.url
	run("topics create orders"+server).want(t, exitOK)
	for _, target := range []string{server, " --dir " + dir} {
		run("retention protect orders"+target).want(t, exitUsage, "deletion.protection=true")
	}
	run("retention protect"+server).wantNot(t, "orders")
	run("retention protect orders/"+server).want(t, exitUsage, "deletion.protection=true")
	run("retention protect logs"+server).want(t, exitOK)
	run("topics alter orders --set deletion.protection=true"+server).want(t, exitOK)
	run("retention protect orders"+server).want(t, exitOK)
}
