package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/httpapi"
)

func TestCatAfterAndOffset(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--kafka", "127.0.0.1:0")
	run := func(line string) result { return cli(t, "a\nb\nc\n", strings.Fields(line)...) }
	server, local := " --server "+up.url, " --dir "+dir
	bucket := " --catalog sqlite://" + dir + "/catalog.db --store standard=file://" + dir + "/bucket"
	const cat = "cat topics/t/0 "
	run("topics create t --partitions 2"+server).want(t, exitOK)
	run("append topics/t/0 --ack shared"+server).want(t, exitOK)
	for _, target := range []string{server, local, bucket} {
		for _, read := range []string{cat, "tail topics/t/0", "scan 0", "cat --prefix topics/"} {
			var first httpapi.Line
			stopOnError(t, json.Unmarshal([]byte(run(read+" --ndjson --limit 1"+target).out), &first))
			run(cat+"--after="+first.Token+target).wantOut(t, "b c")
		}
		run("scan 0 --after 1.2"+target).wantOut(t, "topics/t/0 c")
		run(cat+"--after 1.1 --follow --limit 1"+target).wantOut(t, "b")
		run(cat+"--after 1.3"+target).wantOut(t, "")
		run(cat+"--after 9.1"+target).want(t, exitUsage, "epoch 9")
		run(cat+"--offset 1"+target).wantOut(t, "b c")
		run(cat+"--offset 1 --to 1.2"+target).wantOut(t, "b")
		run(cat+"--offset 2 --follow --limit 1"+target).wantOut(t, "c")
		run(cat+"--offset 3"+target).wantOut(t, "")
		run("cat topics/t/1 --offset 0"+target).wantOut(t, "")
		run("cat plain --offset 0"+target).want(t, exitUsage, "not a Kafka partition")
	}
	run(cat+"--offset 7 --no-catalog"+local).want(t, exitFailed, "later snapshot")
	run("trim topics/t/0 1.3 --yes"+server).want(t, exitOK)
	run("append topics/t/0 --ack local"+server).want(t, exitOK)
	for _, target := range []string{server, local} {
		run(cat+"--offset 2"+target).wantOut(t, "c a b c")
		run(cat+"--offset 5"+target).wantOut(t, "c")
		run(cat+"--offset 4 --contains c"+target).wantOut(t, "c")
		run(cat+"--offset 5 --follow --limit 1"+target).wantOut(t, "c")
		run(cat+"--offset 7"+target).want(t, exitUsage, "next offset, 6")
		run(cat+"--offset 1"+target).want(t, exitFailed, "first offset, 2")
		run(cat+"--after 1.1"+target).want(t, exitFailed, "1.3")
		run(cat+"--after 1.2"+target).wantOut(t, "c a b c")
	}
	for _, flags := range []string{"--after x", "--after 1.1 --from 1", "--offset -1", "--offset 0 --tail 1", "--offset 0 --after 1.1"} {
		run(cat+flags+server).want(t, exitUsage, strings.Fields(flags)[0])
	}
	run("cat --prefix t --after 1.1"+server).want(t, exitUsage, "--after")
	run("cat --prefix t --offset 0"+server).want(t, exitUsage, "--offset")
}

func TestAnInheritedAfterSkipsNoRows(t *testing.T) {
	dir := t.TempDir()
	appendAndUpload(t, dir, "a", "s")
	appendAndUpload(t, dir, "b", "s")
	t.Setenv("STRANDLINE_AFTER", "1.1")
	read := cli(t, "", "cat", "s", "--dir", dir)
	read.wantOut(t, "a b")
	read.want(t, exitOK, "ignoring --after")
}

func TestResumeAtTheEndsOfAStream(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	appendAndUpload(t, dir, "a", "s", "s", "other")
	appendAndUpload(t, dir, "b", "s", "s")
	run := func(args string) result { return cli(t, "", with(strings.Fields(args), "--dir", dir)...) }
	run("cat s --after=").wantNot(t, "warning")
	run("cat s --after 1.5").wantNot(t, "warning")
	run("cat s --after 1.6").want(t, exitUsage, "beyond the end")
	run("cat s --after 1.6 --no-catalog").want(t, exitOK)
	run("trim s 1.4 --yes").want(t, exitOK)
	run("cat s --after 1.1").want(t, exitFailed, "trimmed")
}

func TestOwnerRefusesToResumeBeyondTheEnd(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1")
	run := func(args string) result { return cli(t, "a\nb\n", with(strings.Fields(args), "--server", up.url)...) }
	run("append s").want(t, exitOK)
	for _, read := range []string{"cat s", "scan 0"} {
		run(read+" --after e1.t1.2").want(t, exitOK)
		run(read+" --from 1.9").want(t, exitOK)
		for _, after := range []string{"3", "1.3", "e1.t1.3", "e1.t1.3 --follow"} {
			run(read+" --after "+after).want(t, exitUsage, "beyond the end")
		}
	}
}
